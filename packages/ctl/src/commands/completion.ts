/**
 * `completion`: prints a shell script that completes the commands and options of `quorate-ctl`. The script calls the
 * hidden command `complete` with the words typed so far, so it does not need to change when commands are added.
 */

import type { Command, CommandEntry, FoundCommand } from '../command.ts'
import { expandLeadingFlags, globalOptions, programName } from '../global-options.ts'
import { CtlError } from '../io.ts'

const scripts: Readonly<Record<string, string>> = {
  bash: `# ${programName} completion bash > /etc/bash_completion.d/${programName}
_quorate_ctl() {
  local IFS=$'\\n'
  COMPREPLY=($(${programName} complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _quorate_ctl ${programName}
`,
  zsh: `#compdef ${programName}
# ${programName} completion zsh > "\${fpath[1]}/_${programName}"
_quorate_ctl() {
  local -a found
  found=("\${(@f)$(${programName} complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  if [[ -n "$found" ]]; then compadd -a found; else _files; fi
}
compdef _quorate_ctl ${programName}
`,
  fish: `# ${programName} completion fish > ~/.config/fish/completions/${programName}.fish
complete -c ${programName} -f -a '(set -l found (${programName} complete -- (commandline -opc)[2..] (commandline -ct) 2>/dev/null)
  test -n "$found"; and printf "%s\\n" $found; or __fish_complete_path (commandline -ct))'
`
}

export const command: Command = {
  examples: ['completion bash'],
  operands: { usage: '<bash|zsh|fish>', min: 1, max: 1 },
  run: async (args, { io }) => {
    const [shell = ''] = args.operands
    const script = Object.hasOwn(scripts, shell) ? scripts[shell] : undefined
    if (script === undefined)
      throw new CtlError(`no completion for ${JSON.stringify(shell)}: use ${Object.keys(scripts).join(', ')}`)
    await io.writeOut(script)
  }
}

/** Returns the possible completions of the last word in `words`. */
export async function completionsOf(
  words: readonly string[],
  commands: readonly CommandEntry[],
  findCommand: (words: readonly string[]) => Promise<FoundCommand | undefined>
): Promise<readonly string[]> {
  const last = words.at(-1) ?? ''
  const before = expandLeadingFlags(words.slice(0, -1)).rest
  const found = before.length === 0 ? undefined : await findCommand(before)
  const globals = Object.keys(globalOptions({ short: false }))
  return candidates()
    .filter((word) => word.startsWith(last))
    .sort()

  function candidates(): readonly string[] {
    if (last.startsWith('-')) {
      const own = found?.type === 'command' ? Object.keys(found.command.options ?? {}) : []
      return [...own, ...globals].map((name) => `--${name}`)
    }
    const visible = commands.map(({ name }) => name.split(' '))
    if (before.length === 0) return [...new Set(visible.map(([first]) => first!))]
    if (found?.type !== 'group' || before.length > 1) return []
    return visible.flatMap(([first, second]) => (first === found.name && second !== undefined ? [second] : []))
  }
}
