"""The inventory in a spreadsheet."""
