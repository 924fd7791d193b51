# Install the hooks with `pre-commit install`. They call the Makefile, so they use the same tool
# versions as CI.
default_install_hook_types: [pre-commit, pre-push]
repos:
  - repo: local
    hooks:
      - id: format
        name: make format
        entry: make format
        language: system
        pass_filenames: false
        stages: [pre-commit]
      - id: check
        name: make check test
        entry: make check test
        language: system
        pass_filenames: false
        stages: [pre-push]
