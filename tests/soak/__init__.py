"""Four firms trade for hours, through an update, a double loss and a removal. See docs/develop/testing.md#soak."""
