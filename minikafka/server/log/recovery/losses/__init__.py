"""Handles the files that a log has lost, and those that an operator has put back.

A crash causes neither, so a first reading of recovery can skip this package.

    loss_detection    notices that flushed records are missing, and keeps their offsets
    only_copy         lets a partition's only replica skip a lost start or fill a lost end
    loss_marks        remembers those two remedies, so that they can be undone
    restored_files    undoes them when the lost files come back
    restore_hazards   decides whether those files still fit the log
    stale_segments    finds the segments of a restored backup that compaction had replaced

`LogDirectory` calls `restored_files` before it opens a log, and `log_loader` starts the other work.
See docs/design/replication.md#damage-and-repair.
"""
