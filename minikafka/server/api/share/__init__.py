"""The handlers of share partitions (KIP-932): at their leader, and at the share coordinator."""
