# apiserver gives a shell this start-up file in place of the user's. It reads that file, and then puts
# back the variables that choose a cluster. It starts no program, since that might be a shell too.
# Words between at signs are filled in. Names have a prefix, because the user's file may be another of these.
{
    @ID@_print_exported() (
        # A trace would show all values.
        set +x
        export -p | while IFS='=' read -r name rest; do
            case ${name##* } in
            *[!A-Za-z0-9_]*) ;;
            *) printf '%s ' "${name##* }" ;;
            esac
        done
    )
    # Calls a function with the name of each variable that chooses a cluster.
    @ID@_each() {
        @ID@_action=$1
        if [ "${BASH_VERSION-}" ]; then
            # Without a subshell, which would slow down every script.
            for @ID@_name in A B C D E F G H I J K L M N O P Q R S T U V W X Y Z; do
                case '|@PATTERNS@' in
                *"|$@ID@_name"*) eval 'set -- "$@" "${!'"$@ID@_name"'@}"' ;;
                esac
            done
        else
            eval "set -- $(@ID@_print_exported)"
        fi
        for @ID@_name in "$@"; do
            case $@ID@_name in
            @PATTERNS@) "$@ID@_action" "$@ID@_name" || return ;;
            esac
        done
    }
    @ID@_save() {
        if eval "[ \"\${$1+set}\" ]"; then
            eval "@ID@_$1=\$$1"
            @ID@_restore="$@ID@_restore export $1=\"\$@ID@_$1\" && unset @ID@_$1 &&"
        fi
    }

    @ID@_restore='' @ID@_self=${@NAME@-} @ID@_users=@VALUE@
    @NAME@=${@ID@_next-$@ID@_users}
    @ID@_each @ID@_save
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

if ! { @ID@_each unset && eval "$@ID@_restore :"; } 2>/dev/null; then
    echo "apiserver: $@ID@_file makes a variable read-only that chooses a cluster. Remove that, or unset @NAME@." >&2
    exit 1
fi
# The user's file may have chosen another file for the shells that this one starts, or none.
case ${@NAME@-} in
"${@ID@_next-$@ID@_users}" | "$@ID@_self") ;;
*) export @ID@_next="${@NAME@-}" ;;
esac
case @NAME@:$-:${@NAME@:+set} in
# This zsh goes on to the user's other files.
ZDOTDIR:*[il]*:*) ;;
ZDOTDIR:* | *:set) export @NAME@="$@ID@_self" ;;
esac
unset -f @ID@_print_exported @ID@_each @ID@_save
unset @ID@_action @ID@_name @ID@_restore @ID@_self @ID@_users @ID@_file
