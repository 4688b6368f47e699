/**
 * Runs the command of `exec=`, and reads the addresses that it prints. Called by `join-found.ts`.
 *
 * Errors show neither the arguments nor the output, because both may contain credentials, and errors are logged and
 * served by the API.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { decodeText, formatDuration } from '@quorate/client/api'
import { type CommandLookup, type Environment, joinAddressFault } from '@quorate/config'

const TIMEOUT_MS = 30_000
const MAX_OUTPUT_BYTES = 1 << 20
/**
 * Matches the environment variables that contain this node's secrets. They are not passed to the command, which needs
 * only the credentials of its cloud provider.
 */
const OWN_SECRETS = /^CLUSTER_.*(?:SECRET|PRIVATEKEY|CREDENTIALS|RETRYJOIN)$/

export interface CommandOptions {
  readonly env: Environment
  readonly signal: AbortSignal
  /** @default 30 seconds */
  readonly timeoutMs?: number
}

/**
 * Runs the command and parses its output.
 *
 * @returns at least one address
 * @throws {Error} if the command fails, exceeds the time or output limit, or prints anything other than addresses
 */
export async function commandAddresses(lookup: CommandLookup, options: CommandOptions): Promise<readonly string[]> {
  const words = (await outputOf(lookup, options)).split(/[\s,]+/).filter((word) => word !== '')
  if (words.length === 0) throw new Error('the command printed no address')
  const wrong = words.findIndex((word) => joinAddressFault(word) !== undefined)
  if (wrong >= 0) throw new Error(`word ${wrong + 1} of the output is not an address. Run the command to see it`)
  return words
}

async function outputOf(
  { program, args }: CommandLookup,
  { env, signal, timeoutMs = TIMEOUT_MS }: CommandOptions
): Promise<string> {
  signal.throwIfAborted()
  const child = spawn(program, args, {
    env: Object.fromEntries(Object.entries(env).filter(([name]) => !OWN_SECRETS.test(name))),
    stdio: ['ignore', 'pipe', 'ignore'],
    // The command gets its own process group, so that the child processes of a script can be killed with it.
    detached: process.platform !== 'win32',
    windowsHide: true
  })
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>()
  const fail = (reason: string): void => reject(new Error(reason))
  const abort = (): void => reject(signal.reason)
  const timer = setTimeout(fail, timeoutMs, `the command did not end within ${formatDuration(timeoutMs)}`)
  signal.addEventListener('abort', abort)
  child.on('error', (error) => fail(`cannot run ${program}: ${startFailure(error)}`))
  // Kill any child process that the command has left behind, because it would keep the output pipe open.
  child.once('exit', () => killGroup(child))
  const chunks: Buffer[] = []
  child.once('close', (code, killedBy) => {
    if (code === 0) resolve(Buffer.concat(chunks))
    else fail(`the command ended with ${killedBy ?? `exit code ${code}`}. Run it to see its messages`)
  })
  try {
    let bytes = 0
    child.stdout.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes <= MAX_OUTPUT_BYTES) chunks.push(chunk)
      else fail(`the command printed more than ${MAX_OUTPUT_BYTES} bytes`)
    })
    return decodeText(await promise)
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', abort)
    if (child.exitCode === null && child.signalCode === null) killGroup(child)
    child.stdout.destroy()
  }
}

function killGroup(child: ChildProcess): void {
  if (child.pid === undefined) return
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // The group is empty, or the system has no process groups.
    child.kill('SIGKILL')
  }
}

function startFailure({ code, message }: NodeJS.ErrnoException): string {
  if (code === 'ENOENT') return 'there is no such program, or no such interpreter as its first line names'
  return code === 'EACCES' ? 'it is not executable for this user' : message
}
