/** Makes a man page from `docs/reference/PROGRAM.md`, which a test keeps equal to the program's help. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './pages.ts'

const escaped = (text: string): string =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll("'", '\\(aq')
    .replaceAll('`', '\\(ga')
    .replace(/^\./gm, '\\&.')
    .replace(/\P{ASCII}/gu, (letter) => `\\[u${letter.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')}]`)

/** Returns the page in roff, for section 1. */
export function manPage(program: string, version: string): string {
  const markdown = readFileSync(join(root, `docs/reference/${program}.md`), 'utf8')
  const [overview, ...commands] = [...markdown.matchAll(/^## (.+)\s+```text\s([\s\S]+?)^```/gm)]
  if (overview === undefined) throw new Error(`docs/reference/${program}.md has no help text`)
  const verbatim = (help: string): string => `.nf\n${escaped(help)}.fi`
  const summary = overview[2]!.split('\n')[2]!
  return `.TH ${program.toUpperCase()} 1 ${new Date().toISOString().slice(0, 10)} "Quorate ${version}"
.SH NAME
${escaped(`${program} - ${summary}`)}
.SH DESCRIPTION
${verbatim(overview[2]!)}
.SH COMMANDS
${commands.map(([, name, help]) => `.SS ${escaped(name!)}\n${verbatim(help!)}`).join('\n')}
.SH SEE ALSO
A running peer serves the manual at http://127.0.0.1:9094/ui/manual/.
`
}
