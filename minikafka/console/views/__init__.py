"""What each page asks for, and the changes that it may make. The shapes are in page/shapes.d.ts."""
