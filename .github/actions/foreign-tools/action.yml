name: Foreign tools
description: Install the programs that `make foreign` needs.

runs:
  using: composite
  steps:
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: 25
    - uses: actions/setup-go@v5
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - name: Install Maven, because the runner's can be too old
      shell: bash
      env:
        VERSION: 3.10.3
      run: |
        folder=https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION
        curl -fsS "$folder/apache-maven-$VERSION-bin.tar.gz" | tar -xz -C "$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >> "$GITHUB_PATH"
    # The Makefile installs these only when it runs as root.
    - shell: bash
      run: sudo apt-get update && sudo apt-get install --yes kcat zsh fish
