# bash completion of muster(1)

# Prints the values of a key in a command's JSON output. compgen expands its words, so names with other characters are skipped.
_muster_values() {
  muster "${@:2}" --json 2>/dev/null | grep -oE "\"$1\":\"[A-Za-z0-9_./:@-]+\"" | cut -d'"' -f4 | sort -u
}

_muster() {
  local current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD-1]} command=${COMP_WORDS[1]}
  local commands='agent check check-config reload import cleanup docker network status apps vips vip calls trace compare tasks members changes edge networks policy records wait drained drain undrain connectivity debug keys resolve resolv top help version'
  if [ "$COMP_CWORD" -eq 1 ]; then
    mapfile -t COMPREPLY < <(compgen -W "$commands --help --version" -- "$current")
    return
  fi
  # Bash splits --option=value into three words.
  if [ "$current" = = ]; then current=''; elif [ "$previous" = = ]; then previous=${COMP_WORDS[COMP_CWORD-2]}; fi
  case $previous in
    --config | --output | --socket | --folder | import) mapfile -t COMPREPLY < <(compgen -f -- "$current"); return ;;
    --address | --server | --interval | --count | --rows | --set | --timeout | --time | --instances | --since | --framework | --from | --pid | --node) return ;;
  esac
  local options='--help'
  case $command in
    help) options=$commands ;;
    agent) options+=' --config --set --print-config' ;;
    check) options+=' --config --json' ;;
    reload) options+=' --config --pid --json' ;;
    cleanup) options+=' --config --set --json' ;;
    check-config)
      [[ $current == -* ]] || { mapfile -t COMPREPLY < <(compgen -f -- "$current"); return; }
      options+=' --config --set --reference --as' ;;
    status) options+=' --address --json --ready --wait' ;;
    resolv) options+=' --config --no-verify --dry-run --json'; [ "$COMP_CWORD" -gt 2 ] || options='install remove check' ;;
    docker) options+=' --config --dry-run --json'; [ "$COMP_CWORD" -gt 2 ] || options='install remove sync' ;;
    network) options+=' --config --folder --as --peer --peer-as --vips --public --dry-run --json'; [ "$COMP_CWORD" -gt 2 ] || options='install remove docker bird' ;;
    keys) options+=' --config --socket --force --ignore-offline --json'; [ "$COMP_CWORD" -gt 2 ] || options='list new public add use drop' ;;
    resolve) options+=' --address --server --json' ;;
    wait) options+=' --address --json --timeout --time --instances --since --framework' ;;
    drained) options+=' --address --json --timeout --time --node' ;;
    drain | undrain) options+=' --address --config --socket --framework --node --json' ;;
    changes) options+=' --address --json --follow' ;;
    debug) options+=' --address --output --config' ;;
    top) options+=' --address --json --interval --count --rows' ;;
    policy) options+=' --address --json'; [ "$COMP_CWORD" -gt 2 ] || options+=' suggest' ;;
    trace) options+=' --address --json --from' ;;
    tasks) options+=' --address --json --node' ;;
    version) options+=' --json' ;;
    apps | vips | vip | calls | compare | members | edge | networks | records | connectivity) options+=' --address --json' ;;
  esac
  if [[ $current != -* && $command == @(vip|vips|calls|trace|tasks|wait|changes|drain|undrain|drained) ]]; then
    local names=''
    [[ $command != @(vip|vips|calls|trace) ]] || names+=$(_muster_values vip top --count 1)$'\n'
    [[ $command != @(trace|tasks|wait|changes) ]] || names+=$(_muster_values app tasks)
    [[ $command != *drain* ]] || names+=$(_muster_values id tasks)
    # Bash splits words at colons, so remove the text up to the last colon from each completion.
    local typed=${COMP_LINE:0:COMP_POINT}
    typed=${typed##* }
    mapfile -t COMPREPLY < <(compgen -W "$names" -- "$typed")
    [[ $typed != *:* ]] || COMPREPLY=("${COMPREPLY[@]#"${typed%:*}:"}")
    return
  fi
  mapfile -t COMPREPLY < <(compgen -W "$options" -- "$current")
}
complete -F _muster muster
