"""Everything a device family may import from the engine, including its base class `StandardFamily`."""
