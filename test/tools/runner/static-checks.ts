/** Runs a script of static checks as if it were a test file with one test. Called by `run-tests.ts`. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import type { FileResult } from './run-file.ts'

export async function runStaticChecks(root: string, script: 'check' | 'check:quick'): Promise<FileResult> {
  const startMs = performance.now()
  // npm is a script on Windows, which needs a shell.
  const child = spawn(`npm run --silent ${script}`, { cwd: root, shell: true, stdio: ['ignore', 'pipe', 'pipe'] })
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  const message = `they ended with ${child.exitCode ?? child.signalCode}`
  return {
    file: `npm run ${script}`,
    passed: child.exitCode === 0 ? 1 : 0,
    failures: child.exitCode === 0 ? [] : [{ name: 'the static checks', message, isSetup: false }],
    skips: [],
    durationMs: performance.now() - startMs,
    output: stdout + stderr
  }
}
