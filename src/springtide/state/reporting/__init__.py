"""Records, wording and prices that the reports share."""
