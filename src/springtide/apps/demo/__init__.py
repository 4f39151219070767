"""The scenarios of `springtide demo`. Each runs one of the three systems, and the same case without it."""
