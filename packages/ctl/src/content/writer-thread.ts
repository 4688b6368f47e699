/** The thread of `file-writer.ts`. It imports as little as possible, so that it starts quickly. */

import { writeFileSync } from 'node:fs'
import { parentPort } from 'node:worker_threads'
import { NO_SUCH_TIME, setAttributes } from './attributes.ts'
import type { Batch, Outcome } from './file-writer.ts'

parentPort!.on('message', ({ jobs, bytes }: Batch) => {
  const outcome: Outcome = { bytes, failures: [] }
  let at = 0
  for (const job of jobs) {
    const path = Buffer.from(job.path, 'latin1')
    try {
      // Creating the file exclusively fails on a name that exists already, and never follows a symbolic link.
      if (job.length !== undefined) writeFileSync(path, bytes.subarray(at, at + job.length), { flag: 'wx' })
      if (!setAttributes(path, job)) outcome.failures.push({ path: job.path, code: NO_SUCH_TIME, message: '' })
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      outcome.failures.push({ path: job.path, code, message })
    }
    at += job.length ?? 0
  }
  parentPort!.postMessage(outcome, [bytes.buffer])
})
