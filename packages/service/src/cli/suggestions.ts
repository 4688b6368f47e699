/** Suggests a command or an option in place of one that yargs does not know. Called by `main.ts`. */

import { closestWords, didYouMean } from '@quorate/base/suggest'

/**
 * Returns a question such as `Did you mean "daemon"?`, or an empty string if nothing is similar.
 *
 * @param unknown - the words that yargs has refused, without their dashes
 * @param words - the whole command line
 * @param help - the help of the last command that yargs has recognised, which lists its subcommands and options
 */
export function suggest(unknown: readonly string[], words: readonly string[], help: string): string {
  const commands = [...help.matchAll(/^ {2}(quorate-service(?: [a-z-]+)+)/gm)].map(([, name]) => name!)
  const lastWordOf = (command: string): string => command.slice(command.lastIndexOf(' ') + 1)
  const options = [...help.matchAll(/^ {2,6}(?:-\w, )?--([\w-]+)/gm)].map(([, name]) => name!)
  // A mistyped command comes first, because it also makes the options of the intended command unknown.
  const forCommand = closestWords(words.find((word) => unknown.includes(word)) ?? '', commands.map(lastWordOf))
  if (forCommand.length > 0) return didYouMean(commands.filter((command) => forCommand.includes(lastWordOf(command))))
  const typed = words.map((word) => /^--([^=]+)/.exec(word)?.[1] ?? '').find((name) => unknown.includes(name))
  return didYouMean(closestWords(typed ?? '', options).map((name) => `--${name}`))
}
