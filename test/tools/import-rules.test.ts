import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))

/** Files below `packages/`, with their text and the rules that they break. */
const files: Record<string, [text: string, ...rules: string[]]> = {
  'service/src/agent/top.ts': ["import '../state/store.ts'; import '../features/a/index.ts'; export type Top = 1"],
  'service/src/state/store.ts': ['export class Store {}'],
  'service/src/state/value.ts': ["import '../agent/top.ts'", 'order-of-folders'],
  'service/src/state/type.ts': ["import type { Top } from '../agent/top.ts'", 'order-of-folders'],
  'service/src/state/late.ts': ["await import('../agent/top.ts')", 'order-of-folders'],
  'service/src/api/rest/route.ts': ["import '../../state/store.ts'", 'endpoints-use-interfaces'],
  'service/src/cluster/members/list.ts': [''],
  'service/src/cluster/rpc/call.ts': ["import '../members/list.ts'", 'order-of-folders'],
  'service/src/features/a/index.ts': ["import './part.ts'"],
  'service/src/features/a/part.ts': [''],
  'service/src/features/b/allowed.ts': ["import '../a/index.ts'"],
  'service/src/features/b/deep.ts': ["import '../a/part.ts'", 'feature-entry'],
  'service/src/agent/deep.ts': ["import '../features/a/part.ts'", 'feature-entry'],
  'service/src/new-folder/file.ts': ['', 'unlisted'],
  'service/src/new-file.ts': ['', 'unlisted'],
  'new-package/src/index.ts': ['', 'unlisted'],
  'base/src/index.ts': [''],
  'wire/src/index.ts': ["import '../../base/src/index.ts'", 'relative-import-of-a-package'],
  'ipfs/src/index.ts': ["import '@quorate/raft'", 'order-of-packages'],
  'raft/src/index.ts': ["import '@quorate/base'"],
  'gossip/src/a.ts': ["import './b.ts'", 'cycle'],
  'gossip/src/b.ts': ["import type { A } from './a.ts'"]
}

it('refuses each import against the rules, and no other', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-imports-'))
  t.after(() => rmSync(root, { recursive: true, force: true }))
  const write = (name: string, text: string): void => {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  for (const [name, [text]] of Object.entries(files)) write(`packages/${name}`, text)
  mkdirSync(join(root, 'node_modules/@quorate'), { recursive: true })
  for (const name of ['base', 'raft']) {
    write(`packages/${name}/package.json`, JSON.stringify({ exports: { 'quorate-source': './src/index.ts' } }))
    symlinkSync(join(root, 'packages', name), join(root, 'node_modules/@quorate', name), 'junction')
  }

  const program = pathOf('../../node_modules/.bin/depcruise')
  const { stdout, status } = spawnSync(
    process.execPath,
    [program, '--config', pathOf('import-rules.mjs'), 'packages/*/src'],
    { cwd: root, encoding: 'utf8', env: { ...process.env, NO_COLOR: '1', FORCE_COLOR: undefined } }
  )

  const found = [...stdout.matchAll(/error (\S+): packages\/(\S+)/g)].map(([, rule, name]) => `${name} ${rule}`)
  const expected = Object.entries(files).flatMap(([name, [, ...rules]]) => rules.map((rule) => `${name} ${rule}`))
  assert.deepEqual(found.sort(), expected.sort())
  assert.notEqual(status, 0)
})
