# SPDX-License-Identifier: Apache-2.0
# bash completion of chxa(1). Commands, options and what they take come from `chxa help`; ids from the cluster, quickly or not at all.

_chxa() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} commands command='' help kind values='' i
    # bash takes = as a word of its own: --state=Prep is three.
    [[ $before == = ]] && before=${COMP_WORDS[COMP_CWORD - 2]}
    [[ $word == = ]] && before=${COMP_WORDS[COMP_CWORD - 1]} word=''
    commands=$(chxa help | sed -n 's/^  \([a-z]*\)  .*/\1/p')
    for ((i = 1; i < COMP_CWORD && ${#command} == 0; i++)); do
        command=$(grep -Fx -e "${COMP_WORDS[i]}" <<< "$commands")
    done
    help=$(chxa help $command)
    kind=${help%%$'\n'*} # usage: chxa show [OPTION…] XID…
    kind=${kind##* }
    [[ $word == -* ]] && kind=OPTION
    [[ $before == -* && $help =~ \ "$before"(, --[a-z-]+)?\ ([A-Z.=]+)\  ]] && kind=${BASH_REMATCH[2]}
    case ${kind//[^A-Z]/} in
    ARGUMENT | COMMAND) values="$commands --version" ;;
    OPTION) [[ $word == -* ]] && values=$(sed -n 's/^ .* \(--[a-z-]*\) .*  .*/\1/p' <<< "$help") ;;
    STATE) values='Initialized Prepared Committing Committed Aborting Aborted' ;;
    CHARSET) values='utf-8 utf-16 windows-1252 windows-1251 iso-8859-1 iso-8859-15 shift_jis gb18030 binary' ;;
    ORDER) values='dmy mdy' ;;
    XID) values=$(chxa list -q --limit 200 --deadline 1s 2> /dev/null) ;;
    FILE) # not as words: compgen -W would expand what is in their names
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
        return
        ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$values" -- "$word")
    # Ids may hold a colon, at which bash breaks words.
    [[ $(type -t __ltrim_colon_completions) == function ]] && __ltrim_colon_completions "$word"
}

complete -o filenames -F _chxa chxa
