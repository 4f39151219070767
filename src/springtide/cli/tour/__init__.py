"""The text of `springtide demo`: a chapter for each of the three systems, in short or in full."""
