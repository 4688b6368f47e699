/** A temporary folder with test files, for the tests of the runner. */

import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'

/** What the code of each sample can use. */
const HEAD = `
import assert from 'node:assert/strict'
import { after, afterEach, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { SetupError } from '${new URL('../../e2e/support/setup-error.ts', import.meta.url)}'
const pass = () => {}
const fail = () => { throw new Error('wrong') }
const failSetup = () => { throw new SetupError(new Error('the port is taken')) }
`

export class Samples {
  readonly root = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-runner-')))

  constructor(scripts: Readonly<Record<string, string>> = {}) {
    writeFileSync(join(this.root, 'package.json'), JSON.stringify({ type: 'module', scripts }))
  }

  /** @returns `file`, which is relative to `root` */
  write(file: string, code: string): string {
    mkdirSync(dirname(join(this.root, file)), { recursive: true })
    writeFileSync(join(this.root, file), HEAD + code)
    return file
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true })
  }
}
