# The functions that the init containers and the provisioning job of Bitnami's Helm chart call.
# No argument is a pattern, so that passwords can contain characters such as & and *.

warn() {
    printf 'warning: %s\n' "$*" >&2
}

# The chart's scripts run with errexit, so this function stops them.
error() {
    printf 'error: %s\n' "$*" >&2
    return 1
}

is_boolean_yes() {
    local value=${1-}
    [[ ${value,,} =~ ^(1|true|yes)$ ]]
}

is_empty_value() {
    [[ -z ${1-} ]]
}

# retry_while COMMAND [ATTEMPTS [SECONDS]] repeats a command until it succeeds.
retry_while() {
    local words attempts=${2:-12}
    read -r -a words <<<"$1"
    until "${words[@]}"; do
        ((--attempts > 0)) || return 1
        sleep "${3:-5}"
    done
}

# replace_in_file FILE OLD NEW replaces every occurrence of a text.
replace_in_file() {
    local text
    text=$(cat -- "$1" && echo .) || return  # The dot keeps the final line ends.
    text=${text%.}
    printf '%s' "${text//"$2"/"$3"}" >"$1"
}

# kafka_server_conf_set KEY VALUE sets a property in $KAFKA_CONF_FILE. The value has the syntax of
# that file, because the chart passes certificates whose lines end with a backslash.
kafka_server_conf_set() {
    local line others='' is_replaced='' is_continued=''
    local comment='^[[:space:]]*[#!]' open_end='(^|[^\])(\\\\)*\\'$'\r''?$'
    while IFS= read -r line || [[ -n $line ]]; do
        if [[ -z $is_continued ]]; then
            is_replaced=
            [[ $line =~ ^[[:space:]]*"$1"([[:space:]=:]|$) ]] && is_replaced=1
        fi
        [[ -n $is_replaced ]] || others+=$line$'\n'
        if [[ $line =~ $open_end && (-n $is_continued || ! $line =~ $comment) ]]; then
            is_continued=1
        else
            is_continued=
        fi
    done <"$KAFKA_CONF_FILE" || return
    printf '%s%s=%s\n' "$others" "$1" "$2" >"$KAFKA_CONF_FILE"
}
