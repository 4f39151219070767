"""Terminal output shared by the commands: tables, formats, progress and verbose logs."""
