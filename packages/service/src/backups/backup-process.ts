/** The process of one scheduled backup: it makes the backup, prunes, and reports to the daemon. Started by `run-in-process.ts`, which also ends it. */

import { once } from 'node:events'
import { stat, writeFile } from 'node:fs/promises'
import { constants, setPriority } from 'node:os'
import { clusterSource, createBackup, openTarget, pruneBackups, type Target } from '@quorate/backup'
import { errorMessage } from '@quorate/base'
import { createClient } from '@quorate/client'
import { readTextFile } from '../config/files/text-file.ts'
import { hideTarget } from './hide-target.ts'
import type { RunMessage, RunOutcome, RunProgress, RunRequest } from './messages.ts'

const ALIVE_INTERVAL_MS = 1_000

const send = (message: RunMessage): void => void process.send?.(message, () => undefined)

const stopping = new AbortController()
const { signal } = stopping
// A terminal and systemd send their signals to this process too. Only the daemon knows whether the end is a failure.
process.on('SIGINT', () => undefined).on('SIGHUP', () => undefined)
process.on('SIGTERM', () => stopping.abort())
// The daemon was killed. `exit` would wait for a disk that hangs.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))

const [request] = (await once(process, 'message')) as [RunRequest]
const { section } = request
/** The secrets that were read from files. */
const secrets: string[] = []
let progress: RunProgress = { done: 0, unit: 'pins read' }
let steps = 0

function advance(next: RunProgress): void {
  progress = next
  steps++
}

const reportAlive = (): void => send({ type: 'alive', memoryBytes: process.memoryUsage.rss(), steps, progress })

/** The daemon comes first when the processor or the memory of the machine is short. A system may not offer this. */
async function yieldToDaemon(): Promise<void> {
  await Promise.allSettled([
    Promise.resolve().then(() => setPriority(constants.priority.PRIORITY_BELOW_NORMAL)),
    writeFile('/proc/self/oom_score_adj', '1000', { flag: 'r+' })
  ])
}

/** Read at each run, so that a new secret needs no restart. */
async function secretOf(value: string, file: string | undefined): Promise<string> {
  if (file === undefined) return value
  const [line = ''] = (await readTextFile(file, () => undefined)).trim().split(/[\r\n]/, 1)
  secrets.push(line.trim())
  return line.trim()
}

/** A disk that is not mounted leaves no folder, or an empty one. The backup would then fill the disk below it. */
async function open(): Promise<Target> {
  const { target, passwordFile, identityFile, s3Addressing } = section
  const mayBeNew =
    target.startsWith('s3://') || (!request.hasBackups && (await stat(target).then(Boolean, () => false)))
  return await openTarget(target, {
    signal,
    create: mayBeNew,
    env: { QUORATE_BACKUP_PASSWORD: section.password || undefined },
    ...(passwordFile !== undefined && { passwordFile }),
    ...(identityFile !== undefined && { identityFile }),
    ...(s3Addressing !== 'auto' && { addressing: s3Addressing }),
    endpoint: section.s3Endpoint,
    region: section.s3Region,
    accessKeyId: await secretOf(section.s3AccessKeyId, section.s3AccessKeyIdFile),
    secretAccessKey: await secretOf(section.s3SecretAccessKey, section.s3SecretAccessKeyFile)
  })
}

async function backUp(target: Target): Promise<RunOutcome['failure']> {
  const { backup, missing, newBytes } = await createBackup(
    { source: clusterSource(createClient(request.api)), target },
    {
      extras: [
        ...(section.withNames ? (['names'] as const) : []),
        ...(section.withServices ? (['services'] as const) : []),
        ...(section.withTokens ? (['tokens'] as const) : [])
      ],
      onProgress: ({ pinCount, totalPinCount }) => advance({ done: pinCount, total: totalPinCount, unit: 'pins' })
    },
    signal
  )
  reportAlive()
  if (!backup.isComplete) {
    const pins = backup.missingCount === 1 ? '1 pin' : `${backup.missingCount} pins`
    return { kind: 'content', message: `the cluster lacks content of ${pins}, such as ${missing[0]?.cid}` }
  }
  const { id, pinCount: pins, namesLeftOut } = backup
  send({ type: 'good', summary: { id, pins, newBytes, ...(namesLeftOut !== undefined && { namesLeftOut }) } })
  const keep = {
    last: section.keepLast,
    daily: section.keepDaily,
    weekly: section.keepWeekly,
    monthly: section.keepMonthly
  }
  if (Object.values(keep).every((count) => count === 0)) return undefined
  await pruneBackups(
    target,
    { keep, onProgress: ({ done, total }) => advance({ done, total, unit: 'files pruned' }) },
    signal
  )
  return undefined
}

async function run(): Promise<RunOutcome['failure']> {
  let isOpen = false
  try {
    await using target = await open()
    isOpen = true
    return await backUp(target)
  } catch (error) {
    const isOfTarget = !isOpen || /^(?:Target|Backup)Error$/.test((error as Error | undefined)?.name ?? '')
    const message = signal.aborted
      ? 'its process was told to stop'
      : errorMessage(error).replace('QUORATE_BACKUP_PASSWORD', 'backup.password')
    return { kind: isOfTarget && !signal.aborted ? 'target' : 'run', message: hideTarget(message, section, secrets) }
  }
}

await yieldToDaemon()
reportAlive()
setInterval(reportAlive, ALIVE_INTERVAL_MS)
const failure = await run()
process.send?.({ type: 'end', ...(failure && { failure }) } satisfies RunMessage, () => process.exit())
