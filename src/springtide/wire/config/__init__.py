"""Strict decoding of Springtide's configuration files and custom resources.

The DeviceProfile CRD is generated from these records. Nothing is re-exported, so that a process
loads only the modules it needs.
"""
