/** Generates the pages that hold the help of all commands. The man pages are made from them. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { assertPrinted } from '../../packages/client/test/api/printed-page.ts'
import { visibleCommands } from '../../packages/ctl/src/command-table.ts'
import { manPage } from '../../packages/manual/src/man-page.ts'
import { ctlHelp, serviceHelp } from './help-text.ts'

const section = (name: string, help: string): string => `## ${name.trim()}\n\n\`\`\`text\n${help.trim()}\n\`\`\`\n`

it('has the help of every command of quorate-ctl', async () => {
  const sections = [section('quorate-ctl', await ctlHelp(''))]
  for (const { name } of await visibleCommands())
    sections.push(section(`quorate-ctl ${name}`, (await ctlHelp(name)).replace(/^Global options:\n(.+\n)+\n?/m, '')))
  await assertPrinted('reference/quorate-ctl.md', sections.join('\n'))
})

async function* serviceSections(command: string): AsyncGenerator<string> {
  const help = await serviceHelp(command)
  const common = /^ +(-\w, )?--(help|version|config|force|debug|loglevel) .*\n( {12,}.*\n)*/gm
  yield section(
    `quorate-service ${command}`,
    command === '' ? help : help.replace(common, '').replace(/^Options:\n(?! )/m, '')
  )
  const listed = /^Commands:\n(.+\n)+/m.exec(help)?.[0] ?? ''
  for (const [, name] of listed.matchAll(/^ {2}quorate-service((?: [a-z][\w-]*)+)/gm))
    yield* serviceSections(name!.trim())
}

it('has the help of every command of quorate-service', async () => {
  await assertPrinted('reference/quorate-service.md', (await Array.fromAsync(serviceSections(''))).join('\n'))
})

it('makes man pages in which no help text is taken for a request of roff', () => {
  const pages = manPage('quorate-ctl', '1.2.3') + manPage('quorate-service', '1.2.3')
  assert.match(pages, /^\.SS quorate\\-ctl pin rm\n\.nf\nquorate\\-ctl pin rm </m)
  assert.match(pages, /^\.SS quorate\\-service state export$/m)
  assert.doesNotMatch(pages, /^'|^\.(?!TH |SH |SS |nf$|fi$)|\P{ASCII}/mu)
})
