"""The request handlers of the console's API. Their response types are in page/shapes.d.ts."""
