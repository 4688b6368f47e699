/**
 * Runs one backup in a child process (`backup-process.ts`). A worker thread would not be enough, because it shares the
 * daemon's memory and its small thread pool for file operations. A hung network disk would occupy that pool, and
 * consensus could then not write its log.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { errorMessage } from '@quorate/base'
import type { RunFindings, RunMessage, RunOutcome, RunProgress, RunRequest } from './messages.ts'

/** A run that makes no progress for this long is ended. */
const STALL_MS = 30 * 60_000
/**
 * Time that the child process gets after SIGTERM to remove its lock from the target. The wait for its exit after
 * SIGKILL is equally long.
 */
const EXIT_MS = 2_000

/**
 * Runs a backup, and resolves when the child process has exited or is stuck in the kernel. Failures are reported in the
 * outcome.
 */
export async function runInProcess(
  request: RunRequest,
  onProgress: (progress: RunProgress) => void,
  signal: AbortSignal
): Promise<RunOutcome> {
  signal.throwIfAborted()
  // The file has the same extension as this one: .ts in the source, .js in the build.
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  const child = fork(fileURLToPath(new URL(`./backup-process.${extension}`, import.meta.url)), {
    execArgv: process.execArgv.filter((word) => word.startsWith('--conditions=')),
    // The child's output is discarded, because the output of a crash could reveal the target.
    stdio: ['ignore', 'ignore', 'ignore', 'ipc']
  })
  const ended = Promise.withResolvers<RunOutcome['failure']>()
  const fail = (message: string): void => ended.resolve({ kind: 'run', message })
  const stall = setTimeout(() => fail(`it has not advanced for ${STALL_MS / 60_000} minutes`), STALL_MS)
  const onAbort = (): void => fail(errorMessage(signal.reason))
  signal.addEventListener('abort', onAbort)
  let summary: RunOutcome['summary']
  let findings: RunFindings = {}
  let steps = 0
  child.on('message', (message: RunMessage) => {
    if (message.type === 'end') ended.resolve(message.failure)
    else if (message.type === 'good') summary = message.summary
    else if (message.type === 'warning')
      findings = { ...findings, warnings: [...(findings.warnings ?? []), message.message] }
    else if (message.type === 'found') findings = { ...findings, ...message.findings }
    else {
      if (message.steps > steps) stall.refresh()
      steps = message.steps
      onProgress(message.progress)
      if (message.memoryBytes > request.section.maxMemoryBytes)
        fail(`it took ${Math.round(message.memoryBytes / 1e6)} MB of memory, which is more than backup.max_memory`)
    }
  })
  child.on('error', (error) => fail(`its process cannot run: ${error.message}`))
  child.on('close', (code, name) => fail(`its process has ended with ${name ?? `exit code ${code}`}`))
  child.send(request)

  const failure = await ended.promise
  signal.removeEventListener('abort', onAbort)
  for (const name of ['SIGTERM', 'SIGKILL'] as const) {
    if (child.kill(name)) await once(child, 'exit', { signal: AbortSignal.timeout(EXIT_MS) }).catch(() => undefined)
  }
  child.removeAllListeners('message').unref()
  clearTimeout(stall)
  if (summary === undefined) return { isGood: false, ...findings, ...(failure && { failure }) }
  // Being stopped during verification or pruning is not a failure, because the next run continues that work.
  return {
    isGood: true,
    summary,
    ...findings,
    ...(failure && !signal.aborted && { failure: { ...failure, kind: 'prune' } })
  }
}
