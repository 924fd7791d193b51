"""The handlers of groups and committed offsets; `coordinators.group` decides."""
