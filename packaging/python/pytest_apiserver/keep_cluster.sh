# apiserver gives a shell this start-up file in place of the user's. It reads that file, and then puts
# back the variables that choose a cluster. It starts no program, since that might be a shell too.
# Words between at signs are filled in. Names have a prefix, because the user's file may be another of these.
{
    # Calls a function with the name of each exported variable that chooses a cluster.
    @ID@_each() (
        # A trace would show all values.
        set +x
        export -p | while IFS='=' read -r name rest; do
            name=${name##* }
            case $name in
            *[!A-Za-z0-9_]*) ;;
            @PATTERNS@) if eval "[ \"\${$name+set}\" ]"; then "$1" "$name"; fi ;;
            esac
        done
    )
    @ID@_print_save() { echo "@ID@_$1=\$$1 @ID@_restore=\$@ID@_restore'export $1=\"\$@ID@_$1\" && '"; }
    @ID@_print_unset() { echo "unset $1 &&"; }

    @ID@_restore='' @ID@_self=${@NAME@-} @NAME@=@VALUE@
    eval "$(@ID@_each @ID@_print_save)"
} 2>/dev/null

if [ @NAME@ = ZDOTDIR ]; then
    [ -n "$ZDOTDIR" ] || unset ZDOTDIR
    @ID@_file=${ZDOTDIR-$HOME}/.zshenv
else
    # The shell expands this value.
    eval "@ID@_file=\"$@NAME@\""
fi
case $@ID@_file in
/*) ;;
\~/*) @ID@_file=$HOME/${@ID@_file#*/} ;;
*) @ID@_file=./$@ID@_file ;;
esac
if [ -e "$@ID@_file" ]; then
    . "$@ID@_file" || :
fi

if ! { eval "$(@ID@_each @ID@_print_unset) $@ID@_restore :"; } 2>/dev/null; then
    echo "apiserver: $@ID@_file makes a variable read-only that chooses a cluster. Remove that, or unset @NAME@." >&2
    exit 1
fi
case @NAME@:$- in
# This zsh goes on to the user's other files.
ZDOTDIR:*[il]*) ;;
*) export @NAME@="$@ID@_self" ;;
esac
