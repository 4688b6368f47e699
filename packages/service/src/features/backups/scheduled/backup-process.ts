/**
 * The child process that runs one scheduled backup. It creates the backup, verifies a part of the target, prunes old
 * backups, and reports to the daemon. `run-in-process.ts` starts and ends it.
 */

import { once } from 'node:events'
import { stat, writeFile } from 'node:fs/promises'
import { constants, setPriority } from 'node:os'
import {
  type BackupSource,
  clusterSource,
  createBackup,
  extraKinds,
  KeyNeededError,
  openTarget,
  pruneBackups,
  type Target,
  TargetError,
  type TargetOptions,
  verifyNextPart
} from '@quorate/backup'
import { errorMessage } from '@quorate/base'
import { createClient } from '@quorate/client'
import { contentsOf, readTextFile } from '@quorate/config'
import { hideTarget } from './hide-target.ts'
import type { RunMessage, RunOutcome, RunProgress, RunRequest } from './messages.ts'

const ALIVE_INTERVAL_MS = 1_000
/** Maximum number of warnings that one step of a run reports. */
const MAX_WARNINGS = 10
/**
 * If most pins were removed from the cluster, the last backup that contains them is kept for this many days, so that
 * the operator has time to notice the loss.
 */
const BEFORE_LOSS_DAYS = 14
/**
 * The retention rules count days by the system clock, so nothing is pruned while that clock may be ahead by more than
 * this.
 */
const MAX_CLOCK_LEAD_MS = 24 * 3_600_000

const send = (message: RunMessage): void => void process.send?.(message, () => undefined)

const stopping = new AbortController()
const { signal } = stopping
// A terminal and systemd send their signals to this process as well as to the daemon. SIGINT and SIGHUP are ignored,
// because only the daemon knows whether ending the run is a failure.
process.on('SIGINT', () => undefined).on('SIGHUP', () => undefined)
process.on('SIGTERM', () => stopping.abort())
// A disconnect means that the daemon was killed. SIGKILL is used because `process.exit` would wait for a hung disk.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))

const [request] = (await once(process, 'message')) as [RunRequest]
const { section } = request
/** Values to hide in messages in addition to those in the configuration, such as secrets that were read from files. */
const secrets: string[] = []
let progress: RunProgress = { done: 0, unit: 'pins read' }
let steps = 0
/** Number of copies of the target's encryption key that cannot be read. */
let damagedKeys = 0

function advance(next: RunProgress): void {
  progress = next
  steps++
}

function warn(messages: readonly string[]): void {
  for (const message of messages.slice(0, MAX_WARNINGS))
    send({ type: 'warning', message: hideTarget(message, section, secrets) })
}

const reportAlive = (): void => send({ type: 'alive', memoryBytes: process.memoryUsage.rss(), steps, progress })

/**
 * Lowers this process's priority, so that the daemon is preferred when CPU time or memory is short. Failures are
 * ignored, because not every system supports this.
 */
async function yieldToDaemon(): Promise<void> {
  await Promise.allSettled([
    Promise.resolve().then(() => setPriority(constants.priority.PRIORITY_BELOW_NORMAL)),
    writeFile('/proc/self/oom_score_adj', '1000', { flag: 'r+' })
  ])
}

/**
 * Returns a secret from its file if one is configured, and otherwise the given value. The file is read at each run, so
 * a new secret needs no restart.
 */
async function secretOf(value: string, file: string | undefined): Promise<string> {
  if (file === undefined) return value
  const text = await readTextFile(file).catch((cause: unknown) => {
    throw new Error(`cannot read ${file}: ${errorMessage(cause)}`, { cause })
  })
  const [line = ''] = text.trim().split(/[\r\n]/, 1)
  if (line.trim() === '') throw new Error(`the file ${file} is empty`)
  secrets.push(line.trim())
  return line.trim()
}

/**
 * Returns the environment variables that the target may use. The proxy variables are always included. `AWS_*` and
 * `HOME` are included only if the `backup` section has no S3 access key, so that a configured key never depends on
 * them.
 */
function inheritedVariables(): Record<string, string | undefined> {
  const hasKey = Boolean(section.s3AccessKeyId || section.s3AccessKeyIdFile)
  const inherited = Object.entries(process.env).filter(
    ([name]) => /^(?:https?|no)_proxy$/i.test(name) || (!hasKey && /^(?:AWS_|HOME$)/.test(name))
  )
  // Like `s3_endpoint`, the `AWS_ENDPOINT_URL` variables reveal where the target is, so their hosts are hidden in
  // messages.
  for (const [name, value = ''] of inherited) {
    const host = URL.parse(value.includes('://') ? value : `https://${value}`)?.hostname
    if (name.startsWith('AWS_ENDPOINT_URL') && host) secrets.push(host)
  }
  return Object.fromEntries(inherited)
}

/**
 * Opens the target. A local target is initialized only if its folder exists and has never had a backup. An unmounted
 * disk leaves a missing or empty folder, and the backup would otherwise fill the disk that contains the mount point.
 */
async function open(): Promise<Target> {
  const { target, passwordFile, identityFile, s3Addressing } = section
  const mayBeNew =
    target.startsWith('s3://') || (!request.hasBackups && (await stat(target).then(Boolean, () => false)))
  const options: TargetOptions = {
    signal,
    unencrypted: section.unencrypted,
    onDamagedKey: (message) => {
      damagedKeys++
      warn([message])
    },
    env: {
      ...inheritedVariables(),
      QUORATE_BACKUP_PASSWORD: section.password || undefined
    },
    ...(passwordFile !== undefined && { passwordFile }),
    ...(identityFile !== undefined && { identityFile }),
    ...(s3Addressing !== 'auto' && { addressing: s3Addressing }),
    endpoint: section.s3Endpoint,
    region: section.s3Region,
    accessKeyId: await secretOf(section.s3AccessKeyId, section.s3AccessKeyIdFile),
    secretAccessKey: await secretOf(section.s3SecretAccessKey, section.s3SecretAccessKeyFile)
  }
  const opened = await openTarget(target, { ...options, create: mayBeNew })
  if (damagedKeys === 0) return opened
  // The target is opened again with `create`, because only that replaces a damaged copy of the key. This is safe, since
  // the intact copy proves that the disk is mounted.
  await opened[Symbol.asyncDispose]()
  return await openTarget(target, { ...options, create: true })
}

/**
 * Reports to the daemon whether any node has services that were registered through the API. The nodes are asked,
 * because only they can tell those services from the ones in their configuration.
 */
async function findServices(source: BackupSource): Promise<void> {
  // A failure of this request must not make the backup fail.
  const saved = await source.extra('services', signal).catch(() => undefined)
  const nodes = (saved as { nodes?: readonly { error?: string }[] } | undefined)?.nodes
  const hasServices = nodes?.some(({ error }) => error === undefined) === true
  // The list contains the nodes that have services and the nodes that did not respond. If it has only the latter, the
  // answer is unknown.
  if (hasServices || nodes?.length === 0) send({ type: 'found', findings: { hasServices } })
}

/**
 * Verifies the next part of the target, and reports the result to the daemon.
 *
 * @param repaired - the damaged files that the backup itself has found
 * @returns `blocker` is the reason why no backup may be pruned. `unrecorded` is the reason why the progress was not
 *   saved, so that the next run must verify the same part
 */
async function verify(target: Target, repaired: readonly string[]): Promise<{ blocker?: string; unrecorded?: string }> {
  const { verifyWithinMs: withinMs, intervalMs } = section
  if (withinMs === 0) return {}
  const cannot = (reason: string): string => hideTarget(`the target cannot be verified: ${reason}`, section, secrets)
  try {
    const { targetId, damage, affected, coldFiles, unrecorded } = await verifyNextPart(
      target,
      {
        withinMs,
        intervalMs,
        onProgress: ({ files, totalFiles }) => advance({ done: files, total: totalFiles, unit: 'files verified' })
      },
      signal
    )
    warn(damage.map(({ reason }) => reason))
    const damagedFiles = new Set([...repaired, ...damage.map(({ path }) => path)]).size + damagedKeys
    const verified = { targetId, atMs: Date.now(), damagedFiles, affectedPins: affected.length, coldFiles }
    send({ type: 'found', findings: { verified } })
    if (damagedFiles + affected.length > 0) return { blocker: 'the target is damaged' }
    return unrecorded === undefined ? {} : { unrecorded: cannot(unrecorded) }
  } catch (error) {
    signal.throwIfAborted()
    return { blocker: cannot(errorMessage(error)) }
  }
}

const keep = {
  last: section.keepLast,
  daily: section.keepDaily,
  weekly: section.keepWeekly,
  monthly: section.keepMonthly
}
const hasRules = Object.values(keep).some((count) => count > 0)

async function prune(target: Target): Promise<void> {
  if (!hasRules) return
  if (Date.now() - (request.earliestMs ?? Infinity) - performance.now() > MAX_CLOCK_LEAD_MS)
    return warn([
      "old backups are not removed, because this server's clock is far ahead of the time that can be trusted"
    ])
  const { warnings } = await pruneBackups(
    target,
    {
      keep: { ...keep, beforeLossDays: BEFORE_LOSS_DAYS },
      onProgress: ({ done, total }) => advance({ done, total, unit: 'files pruned' })
    },
    signal
  )
  warn(warnings)
}

async function backUp(target: Target): Promise<RunOutcome['failure']> {
  const source = clusterSource(createClient(request.api))
  const { includes } = contentsOf(section)
  const { backup, missing, omitted, newBytes, damaged, warnings } = await createBackup(
    { source, target },
    {
      extras: includes,
      // The status of the schedule reports what is left out.
      omit: extraKinds.filter((kind) => !includes.includes(kind)),
      onProgress: ({ pinCount, totalPinCount }) => advance({ done: pinCount, total: totalPinCount, unit: 'pins' })
    },
    signal
  ).catch(async (error: unknown) => {
    // If the target is full, it is pruned even though the backup failed. Otherwise it would stay full although the
    // retention rules could free space for the next run.
    const isFull = error instanceof TargetError && error.code === 'full'
    if (isFull && hasRules && (await verify(target, [])).blocker === undefined)
      await prune(target).catch(() => undefined)
    throw error
  })
  reportAlive()
  warn(warnings)
  if (backup.isComplete) send({ type: 'good', summary: { id: backup.id, pins: backup.pinCount, newBytes } })
  await findServices(source)
  const { blocker, unrecorded } = await verify(target, damaged)
  if (!backup.isComplete) {
    const lacking = backup.missingCount === 1 ? '1 pin' : `${backup.missingCount} pins`
    return { kind: 'content', message: `the cluster lacks content of ${lacking}, such as ${missing[0]?.cid}` }
  }
  // Pruning is skipped, because the retention rules could keep a damaged or lacking backup and remove an intact one.
  const lack = omitted.map(({ kind, reason }) => `the new backup lacks ${kind}, because ${reason}`).at(0)
  const message = blocker ?? unrecorded ?? lack
  if (message !== undefined) return { kind: 'prune', message }
  await prune(target)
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
    const advice = error instanceof KeyNeededError ? '. Set backup.password_file, or else backup.unencrypted' : ''
    const message = signal.aborted
      ? 'its process was told to stop'
      : errorMessage(error).replace('QUORATE_BACKUP_PASSWORD', 'backup.password') + advice
    return { kind: isOfTarget && !signal.aborted ? 'target' : 'run', message: hideTarget(message, section, secrets) }
  }
}

await yieldToDaemon()
reportAlive()
setInterval(reportAlive, ALIVE_INTERVAL_MS)
const failure = await run()
process.send?.({ type: 'end', ...(failure && { failure }) } satisfies RunMessage, () => process.exit())
