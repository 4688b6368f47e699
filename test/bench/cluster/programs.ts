/** Runs the programs of the folder `PEERS_BIN`, and ends them. Used by `kubo.ts`, `quorate.ts` and `ipfs-cluster.ts`. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { run } from '../../e2e/support/daemon.ts'

export class Programs {
  readonly folder: string
  readonly #bin: string
  readonly #children: ChildProcess[] = []

  private constructor(bin: string, folder: string) {
    this.#bin = bin
    this.folder = folder
  }

  /** Undefined, after a line that says why, if one of them is missing. */
  static async find(names: readonly string[], what: string): Promise<Programs | undefined> {
    const bin = process.env.PEERS_BIN
    if (bin !== undefined && names.every((name) => existsSync(join(bin, name))))
      return new Programs(bin, await mkdtemp(join(tmpdir(), 'quorate-bench-')))
    console.log(`  without ${what}: PEERS_BIN does not name a folder with ${names.join(', ')}`)
    return undefined
  }

  get pids(): readonly number[] {
    return this.#children.map(({ pid }) => pid!)
  }

  pathOf(program: string): string {
    return join(this.#bin, program)
  }

  /** @returns what it writes until now */
  start(program: string, args: readonly string[], env: NodeJS.ProcessEnv): { readonly text: string } {
    const child = spawn(this.pathOf(program), args, {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe']
    })
    const output = { text: '' }
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        output.text += text
      })
    }
    this.#children.push(child)
    return output
  }

  /** Runs a program to its end. @returns its standard output */
  async must(program: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
    const { code, stdout, stderr } = await run([this.pathOf(program)], args, { env })
    if (code !== 0) throw new Error(`${program} ${args.join(' ')} ended with ${code}: ${stderr}`)
    return stdout
  }

  /** The latest first, because peers complain of a Kubo that is gone. */
  async stop(): Promise<void> {
    for (const child of this.#children.toReversed()) {
      if (child.exitCode !== null || child.signalCode !== null) continue
      const ended = once(child, 'exit')
      child.kill('SIGTERM')
      const timer = setTimeout(() => child.kill('SIGKILL'), 20_000)
      await ended
      clearTimeout(timer)
    }
    await rm(this.folder, { recursive: true, force: true })
  }
}
