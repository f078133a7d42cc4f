#!/bin/bash

__godwit_cursor_index_in_current_word() {
    local remaining="${COMP_LINE}"

    local word
    for word in "${COMP_WORDS[@]::COMP_CWORD}"; do
        remaining="${remaining##*([[:space:]])"${word}"*([[:space:]])}"
    done

    local -ir index="$((COMP_POINT - ${#COMP_LINE} + ${#remaining}))"
    if [[ "${index}" -le 0 ]]; then
        printf 0
    else
        printf %s "${index}"
    fi
}

# positional arguments:
#
# - 1: the current (sub)command's count of positional arguments
#
# required variables:
#
# - repeating_flags: the repeating flags that the current (sub)command can accept
# - non_repeating_flags: the non-repeating flags that the current (sub)command can accept
# - repeating_options: the repeating options that the current (sub)command can accept
# - non_repeating_options: the non-repeating options that the current (sub)command can accept
# - positional_number: value ignored
# - unparsed_words: unparsed words from the current command line
#
# modified variables:
#
# - non_repeating_flags: remove flags for this (sub)command that are already on the command line
# - non_repeating_options: remove options for this (sub)command that are already on the command line
# - positional_number: set to the current positional number
# - unparsed_words: remove all flags, options, and option values for this (sub)command
__godwit_offer_flags_options() {
    local -ir positional_count="${1}"
    positional_number=0

    local was_flag_option_terminator_seen=false
    local is_parsing_option_value=false

    local -ar unparsed_word_indices=("${!unparsed_words[@]}")
    local -i word_index
    for word_index in "${unparsed_word_indices[@]}"; do
        if "${is_parsing_option_value}"; then
            # This word is an option value:
            # Reset marker for next word iff not currently the last word
            [[ "${word_index}" -ne "${unparsed_word_indices[${#unparsed_word_indices[@]} - 1]}" ]] && is_parsing_option_value=false
            unset "unparsed_words[${word_index}]"
            # Do not process this word as a flag or an option
            continue
        fi

        local word="${unparsed_words["${word_index}"]}"
        if ! "${was_flag_option_terminator_seen}"; then
            case "${word}" in
            --)
                unset "unparsed_words[${word_index}]"
                # by itself -- is a flag/option terminator, but if it is the last word, it is the start of a completion
                if [[ "${word_index}" -ne "${unparsed_word_indices[${#unparsed_word_indices[@]} - 1]}" ]]; then
                    was_flag_option_terminator_seen=true
                fi
                continue
                ;;
            -*)
                # ${word} is a flag or an option
                # If ${word} is an option, mark that the next word to be parsed is an option value
                local option
                for option in "${repeating_options[@]}" "${non_repeating_options[@]}"; do
                    [[ "${word}" = "${option}" ]] && is_parsing_option_value=true && break
                done

                # Remove ${word} from ${non_repeating_flags} or ${non_repeating_options} so it isn't offered again
                local not_found=true
                local -i index
                for index in "${!non_repeating_flags[@]}"; do
                    if [[ "${non_repeating_flags[${index}]}" = "${word}" ]]; then
                        unset "non_repeating_flags[${index}]"
                        non_repeating_flags=("${non_repeating_flags[@]}")
                        not_found=false
                        break
                    fi
                done
                if "${not_found}"; then
                    for index in "${!non_repeating_flags[@]}"; do
                        if [[ "${non_repeating_flags[${index}]}" = "${word}" ]]; then
                            unset "non_repeating_flags[${index}]"
                            non_repeating_flags=("${non_repeating_flags[@]}")
                            break
                        fi
                    done
                fi
                unset "unparsed_words[${word_index}]"
                continue
                ;;
            esac
        fi

        # ${word} is neither a flag, nor an option, nor an option value
        if [[ "${positional_number}" -lt "${positional_count}" || "${positional_count}" -lt 0 ]]; then
            # ${word} is a positional
            ((positional_number++))
            unset "unparsed_words[${word_index}]"
        else
            if [[ -z "${word}" ]]; then
                # Could be completing a flag, option, or subcommand
                positional_number=-1
            else
                # ${word} is a subcommand or invalid, so stop processing this (sub)command
                positional_number=-2
            fi
            break
        fi
    done

    unparsed_words=("${unparsed_words[@]}")

    if\
        ! "${was_flag_option_terminator_seen}"\
        && ! "${is_parsing_option_value}"\
        && [[ ("${cur}" = -* && "${positional_number}" -ge 0) || "${positional_number}" -eq -1 ]]
    then
        COMPREPLY+=($(compgen -W "${repeating_flags[*]} ${non_repeating_flags[*]} ${repeating_options[*]} ${non_repeating_options[*]}" -- "${cur}"))
    fi
}

__godwit_add_completions() {
    local completion
    while IFS='' read -r completion; do
        COMPREPLY+=("${completion}")
    done < <(IFS=$'\n' compgen "${@}" -- "${cur}")
}

__godwit_custom_complete() {
    if [[ -n "${cur}" || -z ${COMP_WORDS[${COMP_CWORD}]} || "${COMP_LINE:${COMP_POINT}:1}" != ' ' ]]; then
        local -ar words=("${COMP_WORDS[@]}")
    else
        local -ar words=("${COMP_WORDS[@]::${COMP_CWORD}}" '' "${COMP_WORDS[@]:${COMP_CWORD}}")
    fi

    "${COMP_WORDS[0]}" "${@}" "${words[@]}"
}

_godwit() {
    local state
    state="$(shopt -p;shopt -po)"
    trap "${state//$'\n'/;}" RETURN
    shopt -s extglob
    set +o history +o posix

    local -xr SAP_SHELL=bash
    local -x SAP_SHELL_VERSION
    SAP_SHELL_VERSION="$(IFS='.';printf %s "${BASH_VERSINFO[*]}")"
    local -r SAP_SHELL_VERSION

    local -r cur="${2}"
    local -r prev="${3}"

    local -i positional_number
    local -a unparsed_words=("${COMP_WORDS[@]:1:${COMP_CWORD}}")

    local -a repeating_flags=()
    local -a non_repeating_flags=(--version -h --help)
    local -a repeating_options=()
    local -a non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    job|run|service|function|dataset|workspace|volume|secret|output|checkpoint|node|site|cluster|status|top|web|account|usage|audit|queue|scale|join|login|logout|token|context|user|invite|ca|access|network|forward|slurm|completions|help)
        # Offer subcommand argument completions
        "_godwit_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'job run service function dataset workspace volume secret output checkpoint node site cluster status top web account usage audit queue scale join login logout token context user invite ca access network forward slurm completions help' -- "${cur}"))
        ;;
    esac
}

_godwit_job() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    submit|plan|list|show|watch|wait|explain|logs|exec|cp|hold|release|pause|resume|update|edit|checkpoint|restore|resize|migrate|cancel|restart|trigger|graph|convert)
        # Offer subcommand argument completions
        "_godwit_job_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'submit plan list show watch wait explain logs exec cp hold release pause resume update edit checkpoint restore resize migrate cancel restart trigger graph convert' -- "${cur}"))
        ;;
    esac
}

_godwit_job_submit() {
    repeating_flags=()
    non_repeating_flags=(--allow-infeasible --wait --raw --version -h --help)
    repeating_options=(--volume --sbatch --qsub --accept --agent)
    non_repeating_options=(--image --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--volume')
        return
        ;;
    '--sbatch')
        return
        ;;
    '--qsub')
        return
        ;;
    '--accept')
        __godwit_add_completions -W 'containers'$'\n''dependency'$'\n''documents'$'\n''files'$'\n''health'$'\n''index'$'\n''limits'$'\n''network'$'\n''nodes'$'\n''paths'$'\n''placement'$'\n''ports'$'\n''privileges'$'\n''retries'$'\n''schedule'$'\n''scheduler'$'\n''secrets'$'\n''service'$'\n''shell'$'\n''signal'$'\n''start'$'\n''tasks'$'\n''unknown'$'\n''variables'$'\n''volumes'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(yaml|yml|json|sbatch|slurm|pbs|sh|nomad|hcl)'
        return
        ;;
    esac
}

_godwit_job_plan() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--volume --sbatch --qsub --accept --agent)
    non_repeating_options=(--image --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--volume')
        return
        ;;
    '--sbatch')
        return
        ;;
    '--qsub')
        return
        ;;
    '--accept')
        __godwit_add_completions -W 'containers'$'\n''dependency'$'\n''documents'$'\n''files'$'\n''health'$'\n''index'$'\n''limits'$'\n''network'$'\n''nodes'$'\n''paths'$'\n''placement'$'\n''ports'$'\n''privileges'$'\n''retries'$'\n''schedule'$'\n''scheduler'$'\n''secrets'$'\n''service'$'\n''shell'$'\n''signal'$'\n''start'$'\n''tasks'$'\n''unknown'$'\n''variables'$'\n''volumes'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(yaml|yml|json|sbatch|slurm|pbs|sh|nomad|hcl)'
        return
        ;;
    esac
}

_godwit_job_list() {
    repeating_flags=()
    non_repeating_flags=(-a --all --reverse -w --watch --raw --version -h --help)
    repeating_options=(--state --label --agent)
    non_repeating_options=(--tasks-of --user --since --sort --interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--state')
        __godwit_add_completions -W 'queued'$'\n''starting'$'\n''restoring'$'\n''running'$'\n''checkpointing'$'\n''migrating'$'\n''suspended'$'\n''stopping'$'\n''completed'$'\n''failed'$'\n''cancelled'
        return
        ;;
    '--tasks-of')
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    '--label')
        return
        ;;
    '--user')
        return
        ;;
    '--since')
        return
        ;;
    '--sort')
        __godwit_add_completions -W 'name'$'\n''state'$'\n''user'$'\n''node'$'\n''priority'$'\n''submitted'$'\n''ended'$'\n''deadline'$'\n''cpu-time'
        return
        ;;
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''wide'$'\n''name'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_job_show() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_watch() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_wait() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_explain() {
    repeating_flags=()
    non_repeating_flags=(-a --all --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--figure --limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--figure')
        __godwit_add_completions -o plusdirs -fX '!*.@(svg)'
        return
        ;;
    '--limit')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_logs() {
    repeating_flags=()
    non_repeating_flags=(-f --follow --stdout --stderr -t --timestamps --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--since -n --tail --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--since')
        return
        ;;
    '-n'|'--tail')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_exec() {
    repeating_flags=()
    non_repeating_flags=(--interactive -i --tty -t --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_job_cp() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_job_hold() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--label --state --agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--state')
        return
        ;;
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_release() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--label --state --agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--state')
        return
        ;;
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_pause() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--label --state --agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--state')
        return
        ;;
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_resume() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--label --state --agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--state')
        return
        ;;
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_update() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--label --state --agent)
    non_repeating_options=(--user --priority --at-once --account --queue --reservation --time-limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--state')
        return
        ;;
    '--user')
        return
        ;;
    '--priority')
        return
        ;;
    '--at-once')
        return
        ;;
    '--account')
        return
        ;;
    '--queue')
        return
        ;;
    '--reservation')
        return
        ;;
    '--time-limit')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_edit() {
    repeating_flags=()
    non_repeating_flags=(--yes -y --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_checkpoint() {
    repeating_flags=()
    non_repeating_flags=(--stop --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_restore() {
    repeating_flags=()
    non_repeating_flags=(--from-beginning --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--generation --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--generation')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_resize() {
    repeating_flags=()
    non_repeating_flags=(--auto --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--cpus --cpu-limit --memory --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--cpus')
        return
        ;;
    '--cpu-limit')
        __godwit_add_completions -W 'none'
        return
        ;;
    '--memory')
        __godwit_add_completions -W 'none'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_migrate() {
    repeating_flags=()
    non_repeating_flags=(--no-wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--to --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--to')
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_cancel() {
    repeating_flags=()
    non_repeating_flags=(--all -y --yes --raw --version -h --help)
    repeating_options=(--label --agent)
    non_repeating_options=(--user --grace --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--user')
        return
        ;;
    '--grace')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_restart() {
    repeating_flags=()
    non_repeating_flags=(--failed --wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--env-from --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--env-from')
        __godwit_add_completions -f
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_trigger() {
    repeating_flags=()
    non_repeating_flags=(--wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_graph() {
    repeating_flags=()
    non_repeating_flags=(--dot --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--file --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--file')
        __godwit_add_completions -f
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_job_convert() {
    repeating_flags=()
    non_repeating_flags=(--service --version -h --help)
    repeating_options=(--volume --sbatch --qsub)
    non_repeating_options=(--image)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--volume')
        return
        ;;
    '--sbatch')
        return
        ;;
    '--qsub')
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(yaml|yml|json|sbatch|slurm|pbs|sh|nomad|hcl)'
        return
        ;;
    esac
}

_godwit_run() {
    repeating_flags=()
    non_repeating_flags=(--gpu-checkpoint --detach -d --rm --interactive -i --tty -t --raw --version -h --help)
    repeating_options=(--volume -v --env -e --env-file --secret --ulimit --cap-add --cap-drop --agent)
    non_repeating_options=(--name --pull --memory -m --cpus --gpus --gpu-memory --workdir -w --user -u --hostname --shm-size --stop-signal --stop-timeout --deadline --cpu-time --run-time --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--name')
        return
        ;;
    '--volume'|'-v')
        return
        ;;
    '--env'|'-e')
        return
        ;;
    '--env-file')
        __godwit_add_completions -f
        return
        ;;
    '--secret')
        return
        ;;
    '--pull')
        return
        ;;
    '--memory'|'-m')
        return
        ;;
    '--cpus')
        return
        ;;
    '--gpus')
        return
        ;;
    '--gpu-memory')
        return
        ;;
    '--workdir'|'-w')
        return
        ;;
    '--user'|'-u')
        return
        ;;
    '--hostname')
        return
        ;;
    '--shm-size')
        return
        ;;
    '--ulimit')
        return
        ;;
    '--cap-add')
        return
        ;;
    '--cap-drop')
        return
        ;;
    '--stop-signal')
        return
        ;;
    '--stop-timeout')
        return
        ;;
    '--deadline')
        return
        ;;
    '--cpu-time')
        return
        ;;
    '--run-time')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    apply|plan|list|show|logs|explain|scale|restart|history|rollback|promote|remove)
        # Offer subcommand argument completions
        "_godwit_service_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'apply plan list show logs explain scale restart history rollback promote remove' -- "${cur}"))
        ;;
    esac
}

_godwit_service_apply() {
    repeating_flags=()
    non_repeating_flags=(--allow-infeasible --wait --raw --version -h --help)
    repeating_options=(--volume --sbatch --qsub --accept --agent)
    non_repeating_options=(--image --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--volume')
        return
        ;;
    '--sbatch')
        return
        ;;
    '--qsub')
        return
        ;;
    '--accept')
        __godwit_add_completions -W 'containers'$'\n''dependency'$'\n''documents'$'\n''files'$'\n''health'$'\n''index'$'\n''limits'$'\n''network'$'\n''nodes'$'\n''paths'$'\n''placement'$'\n''ports'$'\n''privileges'$'\n''retries'$'\n''schedule'$'\n''scheduler'$'\n''secrets'$'\n''service'$'\n''shell'$'\n''signal'$'\n''start'$'\n''tasks'$'\n''unknown'$'\n''variables'$'\n''volumes'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(yaml|yml|json|sbatch|slurm|pbs|sh|nomad|hcl)'
        return
        ;;
    esac
}

_godwit_service_plan() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--volume --sbatch --qsub --accept --agent)
    non_repeating_options=(--image --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--volume')
        return
        ;;
    '--sbatch')
        return
        ;;
    '--qsub')
        return
        ;;
    '--accept')
        __godwit_add_completions -W 'containers'$'\n''dependency'$'\n''documents'$'\n''files'$'\n''health'$'\n''index'$'\n''limits'$'\n''network'$'\n''nodes'$'\n''paths'$'\n''placement'$'\n''ports'$'\n''privileges'$'\n''retries'$'\n''schedule'$'\n''scheduler'$'\n''secrets'$'\n''service'$'\n''shell'$'\n''signal'$'\n''start'$'\n''tasks'$'\n''unknown'$'\n''variables'$'\n''volumes'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(yaml|yml|json|sbatch|slurm|pbs|sh|nomad|hcl)'
        return
        ;;
    esac
}

_godwit_service_list() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_show() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_logs() {
    repeating_flags=()
    non_repeating_flags=(-f --follow -t --timestamps --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(-n --tail --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '-n'|'--tail')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_explain() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--limit')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_scale() {
    repeating_flags=()
    non_repeating_flags=(--wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_restart() {
    repeating_flags=()
    non_repeating_flags=(--wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_history() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_rollback() {
    repeating_flags=()
    non_repeating_flags=(--wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--to --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--to')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_promote() {
    repeating_flags=()
    non_repeating_flags=(--wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_service_remove() {
    repeating_flags=()
    non_repeating_flags=(--wait --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    apply|list|show|call|result|logs|explain|pause|resume|retry|remove)
        # Offer subcommand argument completions
        "_godwit_function_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'apply list show call result logs explain pause resume retry remove' -- "${cur}"))
        ;;
    esac
}

_godwit_function_apply() {
    repeating_flags=()
    non_repeating_flags=(--allow-infeasible --raw --version -h --help)
    repeating_options=(--volume --sbatch --qsub --accept --agent)
    non_repeating_options=(--image --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--volume')
        return
        ;;
    '--sbatch')
        return
        ;;
    '--qsub')
        return
        ;;
    '--accept')
        __godwit_add_completions -W 'containers'$'\n''dependency'$'\n''documents'$'\n''files'$'\n''health'$'\n''index'$'\n''limits'$'\n''network'$'\n''nodes'$'\n''paths'$'\n''placement'$'\n''ports'$'\n''privileges'$'\n''retries'$'\n''schedule'$'\n''scheduler'$'\n''secrets'$'\n''service'$'\n''shell'$'\n''signal'$'\n''start'$'\n''tasks'$'\n''unknown'$'\n''variables'$'\n''volumes'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(yaml|yml|json|sbatch|slurm|pbs|sh|nomad|hcl)'
        return
        ;;
    esac
}

_godwit_function_list() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_show() {
    repeating_flags=()
    non_repeating_flags=(--failed --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--calls --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--calls')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_call() {
    repeating_flags=()
    non_repeating_flags=(--no-wait --raw --version -h --help)
    repeating_options=(--sample --set --agent)
    non_repeating_options=(--to --identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--sample')
        return
        ;;
    '--set')
        return
        ;;
    '--to')
        __godwit_add_completions -d
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -f
        return
        ;;
    esac
}

_godwit_function_result() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--to --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--to')
        __godwit_add_completions -d
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_logs() {
    repeating_flags=()
    non_repeating_flags=(--failed -t --timestamps --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--calls --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--calls')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_explain() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_pause() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_resume() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_retry() {
    repeating_flags=()
    non_repeating_flags=(--discard --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_function_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    create|update|list|show|get|grant|revoke|release|withdraw|lineage|remove)
        # Offer subcommand argument completions
        "_godwit_dataset_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'create update list show get grant revoke release withdraw lineage remove' -- "${cur}"))
        ;;
    esac
}

_godwit_dataset_create() {
    repeating_flags=()
    non_repeating_flags=(--shared --allow-withdrawn --raw --version -h --help)
    repeating_options=(--site --agent)
    non_repeating_options=(--login --replicas --identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--login')
        return
        ;;
    '--site')
        return
        ;;
    '--replicas')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    2)
        __godwit_add_completions -d
        return
        ;;
    esac
}

_godwit_dataset_update() {
    repeating_flags=()
    non_repeating_flags=(--shared --allow-withdrawn --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--login --identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--login')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    2)
        __godwit_add_completions -d
        return
        ;;
    esac
}

_godwit_dataset_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_get() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    2)
        __godwit_add_completions -d
        return
        ;;
    esac
}

_godwit_dataset_grant() {
    repeating_flags=()
    non_repeating_flags=(--write --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --account --until --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--account')
        return
        ;;
    '--until')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_revoke() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --account --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--account')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_release() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_withdraw() {
    repeating_flags=()
    non_repeating_flags=(--all-versions --dry-run --raw --version -h --help)
    repeating_options=(--file --agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--file')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_lineage() {
    repeating_flags=()
    non_repeating_flags=(--up --down --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--job -n --limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--job')
        return
        ;;
    '-n'|'--limit')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'$'\n''prov'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_dataset_remove() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    open|list|stop|remove|template)
        # Offer subcommand argument completions
        "_godwit_workspace_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'open list stop remove template' -- "${cur}"))
        ;;
    esac
}

_godwit_workspace_open() {
    repeating_flags=()
    non_repeating_flags=(--detach --no-open --raw --version -h --help)
    repeating_options=(--dataset --agent)
    non_repeating_options=(--template --account --port --pages --link --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--template')
        return
        ;;
    '--dataset')
        return
        ;;
    '--account')
        return
        ;;
    '--port')
        return
        ;;
    '--pages')
        __godwit_add_completions -d
        return
        ;;
    '--link')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace_list() {
    repeating_flags=()
    non_repeating_flags=(--all --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace_stop() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace_template() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    set|list|show|remove)
        # Offer subcommand argument completions
        "_godwit_workspace_template_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'set list show remove' -- "${cur}"))
        ;;
    esac
}

_godwit_workspace_template_set() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -f
        return
        ;;
    esac
}

_godwit_workspace_template_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace_template_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_workspace_template_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    create|list|show|resize|remove|release|storage)
        # Offer subcommand argument completions
        "_godwit_volume_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'create list show resize remove release storage' -- "${cur}"))
        ;;
    esac
}

_godwit_volume_create() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --quota --storage --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--quota')
        return
        ;;
    '--storage')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_list() {
    repeating_flags=()
    non_repeating_flags=(--all --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_resize() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --quota --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--quota')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_remove() {
    repeating_flags=()
    non_repeating_flags=(--yes -y --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_release() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_storage() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    set|list|remove)
        # Offer subcommand argument completions
        "_godwit_volume_storage_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'set list remove' -- "${cur}"))
        ;;
    esac
}

_godwit_volume_storage_set() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--label --agent)
    non_repeating_options=(--site --node --user-limit --home --identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--site')
        return
        ;;
    '--label')
        return
        ;;
    '--node')
        return
        ;;
    '--user-limit')
        return
        ;;
    '--home')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_storage_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_volume_storage_remove() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_secret() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    set|list|remove)
        # Offer subcommand argument completions
        "_godwit_secret_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'set list remove' -- "${cur}"))
        ;;
    esac
}

_godwit_secret_set() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--file --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--file')
        __godwit_add_completions -f
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_secret_list() {
    repeating_flags=()
    non_repeating_flags=(--all --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_secret_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_output() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|fetch|retry|discard)
        # Offer subcommand argument completions
        "_godwit_output_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list fetch retry discard' -- "${cur}"))
        ;;
    esac
}

_godwit_output_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_output_fetch() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    2)
        __godwit_add_completions -d
        return
        ;;
    esac
}

_godwit_output_retry() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--to --login --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--to')
        return
        ;;
    '--login')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_output_discard() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_checkpoint() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|show|verify|export|import|rm)
        # Offer subcommand argument completions
        "_godwit_checkpoint_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list show verify export import rm' -- "${cur}"))
        ;;
    esac
}

_godwit_checkpoint_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--node --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--node')
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_checkpoint_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--generation --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--generation')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_checkpoint_verify() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--generation --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--generation')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_checkpoint_export() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--generation -f --file --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--generation')
        return
        ;;
    '-f'|'--file')
        __godwit_add_completions -o plusdirs -fX '!*.@(tar)'
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_checkpoint_import() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--name --into --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--name')
        return
        ;;
    '--into')
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(tar)'
        return
        ;;
    esac
}

_godwit_checkpoint_rm() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions jobs 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|show|logs|label|cordon|drain|undrain|invite|leave|remove)
        # Offer subcommand argument completions
        "_godwit_node_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list show logs label cordon drain undrain invite leave remove' -- "${cur}"))
        ;;
    esac
}

_godwit_node_list() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_node_show() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_logs() {
    repeating_flags=()
    non_repeating_flags=(-f --follow --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(-n --tail --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '-n'|'--tail')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_label() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_cordon() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_drain() {
    repeating_flags=()
    non_repeating_flags=(--now --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_undrain() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_invite() {
    repeating_flags=()
    non_repeating_flags=(--owned --raw --version -h --help)
    repeating_options=(--address --agent)
    non_repeating_options=(--site --role --uses --for --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--site')
        return
        ;;
    '--role')
        return
        ;;
    '--uses')
        return
        ;;
    '--for')
        return
        ;;
    '--address')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_node_leave() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_node_remove() {
    repeating_flags=()
    non_repeating_flags=(--revoke --force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_site() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|show|routes|links|trace|set|firewall|vpn)
        # Offer subcommand argument completions
        "_godwit_site_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list show routes links trace set firewall vpn' -- "${cur}"))
        ;;
    esac
}

_godwit_site_list() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_show() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_routes() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_site_links() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_site_trace() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    2)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_site_set() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--partition-timeout --link --limit --preference --price --storage-networks --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--partition-timeout')
        return
        ;;
    '--link')
        return
        ;;
    '--limit')
        return
        ;;
    '--preference')
        return
        ;;
    '--price')
        return
        ;;
    '--storage-networks')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_firewall() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|list|remove)
        # Offer subcommand argument completions
        "_godwit_site_firewall_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add list remove' -- "${cur}"))
        ;;
    esac
}

_godwit_site_firewall_add() {
    repeating_flags=()
    non_repeating_flags=(--deny --raw --version -h --help)
    repeating_options=(--port --agent)
    non_repeating_options=(--from --to --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--from')
        return
        ;;
    '--to')
        return
        ;;
    '--port')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_firewall_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_firewall_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_vpn() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|list|remove)
        # Offer subcommand argument completions
        "_godwit_site_vpn_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add list remove' -- "${cur}"))
        ;;
    esac
}

_godwit_site_vpn_add() {
    repeating_flags=()
    non_repeating_flags=(--dns --qr --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--until --gateway --endpoint --out --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--until')
        return
        ;;
    '--gateway')
        return
        ;;
    '--endpoint')
        return
        ;;
    '--out')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_vpn_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_site_vpn_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    status|members|voters|events|keyring|backup)
        # Offer subcommand argument completions
        "_godwit_cluster_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'status members voters events keyring backup' -- "${cur}"))
        ;;
    esac
}

_godwit_cluster_status() {
    repeating_flags=()
    non_repeating_flags=(--check -w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster_members() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster_voters() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster_events() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(-n --limit --node --user --job --since --until --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '-n'|'--limit')
        return
        ;;
    '--node')
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    '--user')
        return
        ;;
    '--job')
        return
        ;;
    '--since')
        return
        ;;
    '--until')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster_keyring() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|rotate)
        # Offer subcommand argument completions
        "_godwit_cluster_keyring_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list rotate' -- "${cur}"))
        ;;
    esac
}

_godwit_cluster_keyring_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster_keyring_rotate() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_cluster_backup() {
    repeating_flags=()
    non_repeating_flags=(--force --without-records --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--passphrase-file --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--passphrase-file')
        __godwit_add_completions -f
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -f
        return
        ;;
    esac
}

_godwit_status() {
    repeating_flags=()
    non_repeating_flags=(--check -w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_top() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(-n --limit --interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '-n'|'--limit')
        return
        ;;
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_web() {
    repeating_flags=()
    non_repeating_flags=(--no-open --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--port --pages --link --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--port')
        return
        ;;
    '--pages')
        __godwit_add_completions -d
        return
        ;;
    '--link')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_account() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|show|set|remove|half-life)
        # Offer subcommand argument completions
        "_godwit_account_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list show set remove half-life' -- "${cur}"))
        ;;
    esac
}

_godwit_account_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_account_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_account_set() {
    repeating_flags=()
    non_repeating_flags=(--share-work --no-share-work --raw --version -h --help)
    repeating_options=(--add-member --remove-member --agent)
    non_repeating_options=(--weight --cpus --memory --gpus --jobs --time-limit --highest-priority --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--weight')
        return
        ;;
    '--cpus')
        return
        ;;
    '--memory')
        return
        ;;
    '--gpus')
        return
        ;;
    '--jobs')
        return
        ;;
    '--time-limit')
        return
        ;;
    '--highest-priority')
        return
        ;;
    '--add-member')
        return
        ;;
    '--remove-member')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_account_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_account_half-life() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_usage() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--by --since --until --user --account --site --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--by')
        return
        ;;
    '--since')
        return
        ;;
    '--until')
        return
        ;;
    '--user')
        return
        ;;
    '--account')
        return
        ;;
    '--site')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''csv'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_audit() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    search|export|retention)
        # Offer subcommand argument completions
        "_godwit_audit_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'search export retention' -- "${cur}"))
        ;;
    esac
}

_godwit_audit_search() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--kind --agent)
    non_repeating_options=(--user --object --since --until -n --limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--object')
        return
        ;;
    '--kind')
        return
        ;;
    '--since')
        return
        ;;
    '--until')
        return
        ;;
    '-n'|'--limit')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_audit_export() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--kind --agent)
    non_repeating_options=(--user --object --since --until --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--object')
        return
        ;;
    '--kind')
        return
        ;;
    '--since')
        return
        ;;
    '--until')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''csv'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_audit_retention() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_queue() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|set|remove|reserve|unreserve)
        # Offer subcommand argument completions
        "_godwit_queue_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list set remove reserve unreserve' -- "${cur}"))
        ;;
    esac
}

_godwit_queue_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_queue_set() {
    repeating_flags=()
    non_repeating_flags=(--default --no-default --stopped --no-stopped --raw --version -h --help)
    repeating_options=(--label --remove-label --add-account --remove-account --agent)
    non_repeating_options=(--priority --time-limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--label')
        return
        ;;
    '--remove-label')
        return
        ;;
    '--priority')
        return
        ;;
    '--time-limit')
        return
        ;;
    '--add-account')
        return
        ;;
    '--remove-account')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_queue_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_queue_reserve() {
    repeating_flags=()
    non_repeating_flags=(--all --force --raw --version -h --help)
    repeating_options=(--node --label --account --agent)
    non_repeating_options=(--from --for --cpus --memory --gpus --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--node')
        return
        ;;
    '--label')
        return
        ;;
    '--from')
        return
        ;;
    '--for')
        return
        ;;
    '--account')
        return
        ;;
    '--cpus')
        return
        ;;
    '--memory')
        return
        ;;
    '--gpus')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_queue_unreserve() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    status|plan|explain|set|remove|start|stop|pause|resume|image)
        # Offer subcommand argument completions
        "_godwit_scale_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'status plan explain set remove start stop pause resume image' -- "${cur}"))
        ;;
    esac
}

_godwit_scale_status() {
    repeating_flags=()
    non_repeating_flags=(-w --watch --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--interval --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--interval')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_plan() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_explain() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--last --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--last')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_set() {
    repeating_flags=()
    non_repeating_flags=(--suspend --no-suspend --raw --version -h --help)
    repeating_options=(--via --option --remove-option --label --remove-label --agent)
    non_repeating_options=(--provider --cpus --memory --gpus --gpu-model --gpu-memory --site --nodes --join --minimum --maximum --spare --spare-cpus --idle --boot --price --currency --day-budget --month-budget --time-limit --drain-time --boot-limit --shutdown-limit --pause --certificate-life --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--provider')
        return
        ;;
    '--via')
        return
        ;;
    '--option')
        return
        ;;
    '--remove-option')
        return
        ;;
    '--cpus')
        return
        ;;
    '--memory')
        return
        ;;
    '--gpus')
        return
        ;;
    '--gpu-model')
        return
        ;;
    '--gpu-memory')
        return
        ;;
    '--site')
        return
        ;;
    '--label')
        return
        ;;
    '--remove-label')
        return
        ;;
    '--nodes')
        return
        ;;
    '--join')
        return
        ;;
    '--minimum')
        return
        ;;
    '--maximum')
        return
        ;;
    '--spare')
        return
        ;;
    '--spare-cpus')
        return
        ;;
    '--idle')
        return
        ;;
    '--boot')
        return
        ;;
    '--price')
        return
        ;;
    '--currency')
        return
        ;;
    '--day-budget')
        return
        ;;
    '--month-budget')
        return
        ;;
    '--time-limit')
        return
        ;;
    '--drain-time')
        return
        ;;
    '--boot-limit')
        return
        ;;
    '--shutdown-limit')
        return
        ;;
    '--pause')
        return
        ;;
    '--certificate-life')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_start() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--count --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--count')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_stop() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W "$(eval 'godwit completions nodes 2>/dev/null')"
        return
        ;;
    esac
}

_godwit_scale_pause() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_resume() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_scale_image() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_join() {
    repeating_flags=()
    non_repeating_flags=(--replace --version -h --help)
    repeating_options=()
    non_repeating_options=(--token-file --context)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--token-file')
        __godwit_add_completions -f
        return
        ;;
    '--context')
        return
        ;;
    esac
}

_godwit_login() {
    repeating_flags=()
    non_repeating_flags=(--device --browser --no-open --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--cluster --ca-fingerprint --provider --context)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--cluster')
        return
        ;;
    '--agent')
        return
        ;;
    '--ca-fingerprint')
        return
        ;;
    '--provider')
        return
        ;;
    '--context')
        return
        ;;
    esac
}

_godwit_logout() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_token() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    create|list|revoke)
        # Offer subcommand argument completions
        "_godwit_token_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'create list revoke' -- "${cur}"))
        ;;
    esac
}

_godwit_token_create() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--role --for --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--role')
        return
        ;;
    '--for')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_token_list() {
    repeating_flags=()
    non_repeating_flags=(--all --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_token_revoke() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_context() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|use|add|remove)
        # Offer subcommand argument completions
        "_godwit_context_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list use add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_context_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=()
    non_repeating_options=(-o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_context_use() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 1
}

_godwit_context_add() {
    repeating_flags=()
    non_repeating_flags=(--replace --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--agent')
        return
        ;;
    esac
}

_godwit_context_remove() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 1
}

_godwit_user() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    invite|list|show|disable|enable)
        # Offer subcommand argument completions
        "_godwit_user_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'invite list show disable enable' -- "${cur}"))
        ;;
    esac
}

_godwit_user_invite() {
    repeating_flags=()
    non_repeating_flags=(--existing --raw --version -h --help)
    repeating_options=(--address --agent)
    non_repeating_options=(--role --for --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--role')
        return
        ;;
    '--for')
        return
        ;;
    '--address')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_user_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_user_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_user_disable() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_user_enable() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_invite() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    list|revoke)
        # Offer subcommand argument completions
        "_godwit_invite_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'list revoke' -- "${cur}"))
        ;;
    esac
}

_godwit_invite_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_invite_revoke() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    init|intermediate|issue|renew|show|revoke|revocations|trust)
        # Offer subcommand argument completions
        "_godwit_ca_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'init intermediate issue renew show revoke revocations trust' -- "${cur}"))
        ;;
    esac
}

_godwit_ca_init() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=()
    non_repeating_options=(--cluster --folder -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--cluster')
        return
        ;;
    '--folder')
        __godwit_add_completions -d
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca_intermediate() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=()
    non_repeating_options=(--site --lifetime --out --folder -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--site')
        return
        ;;
    '--lifetime')
        return
        ;;
    '--out')
        __godwit_add_completions -d
        return
        ;;
    '--folder')
        __godwit_add_completions -d
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca_issue() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--trust)
    non_repeating_options=(--node --site --user --role --lifetime --out --folder -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--node')
        return
        ;;
    '--site')
        return
        ;;
    '--user')
        return
        ;;
    '--role')
        __godwit_add_completions -W 'worker'$'\n''gateway'$'\n''read'$'\n''submit'$'\n''admin'
        return
        ;;
    '--lifetime')
        return
        ;;
    '--out')
        __godwit_add_completions -f
        return
        ;;
    '--trust')
        __godwit_add_completions -o plusdirs -fX '!*.@(crt|pem)'
        return
        ;;
    '--folder')
        __godwit_add_completions -d
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca_renew() {
    repeating_flags=()
    non_repeating_flags=(--new-key --raw --version -h --help)
    repeating_options=()
    non_repeating_options=(--lifetime --out --folder -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--lifetime')
        return
        ;;
    '--out')
        __godwit_add_completions -f
        return
        ;;
    '--folder')
        __godwit_add_completions -d
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(pem)'
        return
        ;;
    esac
}

_godwit_ca_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=()
    non_repeating_options=(-o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(pem|crt)'
        return
        ;;
    esac
}

_godwit_ca_revoke() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--reason --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--reason')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca_revocations() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--distrust --agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--distrust')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca_trust() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|list|remove)
        # Offer subcommand argument completions
        "_godwit_ca_trust_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add list remove' -- "${cur}"))
        ;;
    esac
}

_godwit_ca_trust_add() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--site --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--site')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -o plusdirs -fX '!*.@(crt|pem)'
        return
        ;;
    esac
}

_godwit_ca_trust_list() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_ca_trust_remove() {
    repeating_flags=()
    non_repeating_flags=(--force --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    show|enforce|relax|paths|unix-users|addresses|hosts|ports|scripts|images|rate|owners|voters|login)
        # Offer subcommand argument completions
        "_godwit_access_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'show enforce relax paths unix-users addresses hosts ports scripts images rate owners voters login' -- "${cur}"))
        ;;
    esac
}

_godwit_access_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_enforce() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W 'signed-requests'$'\n''paths'$'\n''privacy'
        return
        ;;
    esac
}

_godwit_access_relax() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    *)
        __godwit_add_completions -W 'signed-requests'$'\n''paths'$'\n''privacy'
        return
        ;;
    esac
}

_godwit_access_paths() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|remove)
        # Offer subcommand argument completions
        "_godwit_access_paths_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_paths_add() {
    repeating_flags=()
    non_repeating_flags=(--writable --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_paths_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_unix-users() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    set|remove)
        # Offer subcommand argument completions
        "_godwit_access_unix-users_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'set remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_unix-users_set() {
    repeating_flags=()
    non_repeating_flags=(--allow-root --raw --version -h --help)
    repeating_options=(--group --agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--group')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_unix-users_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_addresses() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|remove)
        # Offer subcommand argument completions
        "_godwit_access_addresses_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_addresses_add() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--node --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--node')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_addresses_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--node --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--node')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_hosts() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|remove)
        # Offer subcommand argument completions
        "_godwit_access_hosts_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_hosts_add() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_hosts_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_ports() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|remove)
        # Offer subcommand argument completions
        "_godwit_access_ports_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_ports_add() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_ports_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--user --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--user')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_scripts() {
    repeating_flags=()
    non_repeating_flags=(--on-nodes --no-on-nodes --restore --no-restore --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--image --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--image')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_images() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|remove)
        # Offer subcommand argument completions
        "_godwit_access_images_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_images_add() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--key --signatures --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--key')
        __godwit_add_completions -f
        return
        ;;
    '--signatures')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_images_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_rate() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_owners() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    add|remove)
        # Offer subcommand argument completions
        "_godwit_access_owners_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'add remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_owners_add() {
    repeating_flags=()
    non_repeating_flags=(--everyone --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--account --limit --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--account')
        return
        ;;
    '--limit')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_owners_remove() {
    repeating_flags=()
    non_repeating_flags=(--everyone --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_voters() {
    repeating_flags=()
    non_repeating_flags=(--any --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options -1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_login() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    show|set|map|unmap|remove)
        # Offer subcommand argument completions
        "_godwit_access_login_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'show set map unmap remove' -- "${cur}"))
        ;;
    esac
}

_godwit_access_login_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_login_set() {
    repeating_flags=()
    non_repeating_flags=(--userinfo --no-userinfo --device-flow --no-device-flow --raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--issuer --client-id --scopes --ca-file --groups-claim --name-claim --redirect-port --login-for --membership-for --unix-users --uid-claim --setup-job --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--issuer')
        return
        ;;
    '--client-id')
        return
        ;;
    '--scopes')
        return
        ;;
    '--ca-file')
        __godwit_add_completions -f
        return
        ;;
    '--groups-claim')
        return
        ;;
    '--name-claim')
        return
        ;;
    '--redirect-port')
        return
        ;;
    '--login-for')
        return
        ;;
    '--membership-for')
        return
        ;;
    '--unix-users')
        return
        ;;
    '--uid-claim')
        return
        ;;
    '--setup-job')
        __godwit_add_completions -f
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_login_map() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--role --account --unix-group --cpus --memory --gpus --jobs --identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--role')
        return
        ;;
    '--account')
        return
        ;;
    '--unix-group')
        return
        ;;
    '--cpus')
        return
        ;;
    '--memory')
        return
        ;;
    '--gpus')
        return
        ;;
    '--jobs')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_login_unmap() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_access_login_remove() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_network() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    show|enable|set|disable)
        # Offer subcommand argument completions
        "_godwit_network_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'show enable set disable' -- "${cur}"))
        ;;
    esac
}

_godwit_network_show() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_network_enable() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--range --range6 --mtu --identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--range')
        return
        ;;
    '--range6')
        return
        ;;
    '--mtu')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_network_set() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--lan --gateway-address --agent)
    non_repeating_options=(--subnet --identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--subnet')
        return
        ;;
    '--lan')
        return
        ;;
    '--gateway-address')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_network_disable() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 0

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_forward() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--node --identity --timeout -o --output --color)
    __godwit_offer_flags_options 2

    # Offer option value completions
    case "${prev}" in
    '--node')
        return
        ;;
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac
}

_godwit_slurm() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 0

    # Offer subcommand / subcommand argument completions
    local -r subcommand="${unparsed_words[0]}"
    unset 'unparsed_words[0]'
    unparsed_words=("${unparsed_words[@]}")
    case "${subcommand}" in
    install)
        # Offer subcommand argument completions
        "_godwit_slurm_${subcommand}"
        ;;
    *)
        # Offer subcommand completions
        COMPREPLY+=($(compgen -W 'install' -- "${cur}"))
        ;;
    esac
}

_godwit_slurm_install() {
    repeating_flags=()
    non_repeating_flags=(--version -h --help)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options 1

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -d
        return
        ;;
    esac
}

_godwit_completions() {
    repeating_flags=()
    non_repeating_flags=(--raw --version -h --help)
    repeating_options=(--agent)
    non_repeating_options=(--identity --timeout -o --output --color)
    __godwit_offer_flags_options 1

    # Offer option value completions
    case "${prev}" in
    '--agent')
        return
        ;;
    '--identity')
        __godwit_add_completions -f
        return
        ;;
    '--timeout')
        return
        ;;
    '-o'|'--output')
        __godwit_add_completions -W 'table'$'\n''json'
        return
        ;;
    '--color')
        __godwit_add_completions -W 'auto'$'\n''always'$'\n''never'
        return
        ;;
    esac

    # Offer positional completions
    case "${positional_number}" in
    1)
        __godwit_add_completions -W 'bash'$'\n''zsh'$'\n''fish'
        return
        ;;
    esac
}

_godwit_help() {
    repeating_flags=()
    non_repeating_flags=(--version)
    repeating_options=()
    non_repeating_options=()
    __godwit_offer_flags_options -1
}

complete -o filenames -F _godwit godwit
