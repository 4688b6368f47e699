/**
 * With the Debian package, readers put `sudo -u quorate` before each `quorate-service`, and `sudo` drops their variables.
 * A guide that relied on one would leave a peer public or open without any error.
 */

import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { it } from 'node:test'
import { main } from '../../packages/service/src/cli/main.ts'
import { Section } from '../e2e/support/manual.ts'

/** Containers get their variables from Compose or Kubernetes, and the design pages are for developers. */
const pages = globSync(['README.md', 'docs/**/*.md', 'config/*/README.md', 'packages/quorate/README.md'], {
  cwd: join(import.meta.dirname, '../..')
})
  .filter((page) => !/^(?:config\/(?:container|helm)|docs\/(?:design|decisions))\//.test(page))
  .map((page) => ({ page, section: new Section(page) }))

/** Matches a variable of `quorate-service` that is assigned or exported, or any variable in front of that command. */
const VARIABLE =
  /(?:\bexport +|\b(?=\w+=))(?:CLUSTER_(?!CREDENTIALS)|IPFS_CLUSTER_|QUORATE_(?:PATH|LOG_LEVEL))\w*|\b[A-Z_]+=[^\s$]* +(?:sudo .*)?quorate-service/g

it('no guide gives quorate-service a setting in a variable', () => {
  for (const bad of ['set `CLUSTER_A=b` first', 'export CLUSTER_SECRET', 'KUBO_API_AUTH=a quorate-service migrate'])
    assert.ok(bad.match(VARIABLE), bad)
  const found = pages.flatMap(
    ({ page, section }) => section.text.match(VARIABLE)?.map((one) => `${page}: ${one}`) ?? []
  )
  assert.deepEqual(found, [], 'use an option such as --set, or `quorate-service config set`')
})

it('each `config` command in the guides is accepted by a new peer, without any variable', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-guides-'))
  t.after(() => rm(root, { recursive: true, force: true }))
  let count = 0
  for (const [at, { page, section }] of pages.entries()) {
    const isConfig = (command: string): boolean => /^quorate-service config /.test(command)
    const pipes = section.left.map((line) => line.split(' | ').filter(isConfig)).filter((pipe) => pipe.length > 0)
    for (const pipe of pipes.length === 0 ? [] : [['quorate-service init --set cluster.datacenter=dc2'], ...pipes]) {
      let piped: string | undefined
      for (const command of pipe) {
        const [line = '', file] = command.split(' < ')
        const secret = String(count++ % 10).repeat(64)
        await writeFile(join(root, 'new-secret.txt'), secret)
        const words = line
          .match(/'[^']*'|\S+/g)!
          .map((word) => (word === 'new-secret.txt' ? join(root, word) : word.replaceAll("'", '')))
        // A JSON file has the content that the page shows. Any other input that is not piped is a secret.
        const input = file?.endsWith('.json') ? /```json\n(.*?)```/s.exec(section.text)![1]! : (piped ?? secret)
        const printed: string[] = []
        const said: string[] = []
        const io = {
          env: {},
          stdin: Readable.from([input]),
          out: (text: string) => void printed.push(text),
          err: (text: string) => void said.push(text)
        }
        const code = await main(['--config', join(root, String(at)), ...words.slice(1)], io, () =>
          assert.fail('no daemon')
        )
        assert.equal(code, 0, `${page}: ${command}\n${said.join('')}`)
        piped = printed.join('')
      }
    }
  }
  assert.ok(count > 20, `only ${count} commands were found`)
})
