"""One record for each cause of a verdict, with its sentence and its remedies. `verdict` chooses."""
