"""What the samples add to the report: hours, unused devices and contradictions."""
