"""The controller's rules for replica placement, ISR changes, leader elections and reassignments."""
