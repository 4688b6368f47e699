/**
 * Term and vote cannot be read, or are older than they must be. The node may have voted without remembering it, so it
 * must not vote.
 */
export class HardStateLostError extends Error {
  static override readonly name = 'HardStateLostError'
  override readonly name = 'HardStateLostError'
  readonly file: string

  constructor(file: string, detail: string) {
    super(`The term and vote in ${file} are lost: ${detail}. This node must not vote; replace it by a new member`)
    this.file = file
  }
}

/**
 * - `base-damaged`: the file that says where the log begins is missing or damaged, so nothing in the log can be
 *   trusted.
 * - `unsupported-version`: a newer version wrote the file. It is sound and must not be changed.
 * - `log-faulty`: `load` reported faults. The log accepts nothing until `replace` or `reset` puts another in its place.
 */
export type LogUnusableCode = 'base-damaged' | 'unsupported-version' | 'log-faulty'

/** The log as a whole cannot be used. */
export class LogUnusableError extends Error {
  static override readonly name = 'LogUnusableError'
  override readonly name = 'LogUnusableError'
  readonly code: LogUnusableCode
  readonly file: string

  constructor(code: LogUnusableCode, file: string, detail: string) {
    super(`The log cannot be used because of ${file}: ${detail}`)
    this.code = code
    this.file = file
  }
}

/**
 * Whether the system has refused or failed a call, for example for lack of file descriptors. Such an error says nothing
 * about the content of a file.
 */
export function isSystemFailure(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if (at.name === 'StorageFailedError' || ('code' in at && /^E[A-Z]+$/.test(String(at.code)))) return true
  }
  return false
}

/**
 * The caller broke a rule of the storage: a gap in the log, two calls at once, a base beyond the log. This is a bug,
 * not a state of the disk.
 */
export class StorageMisuseError extends Error {
  static override readonly name = 'StorageMisuseError'
  override readonly name = 'StorageMisuseError'
}

/** A chunk of a snapshot is missing or incomplete, or does not match its manifest. */
export class SnapshotDamagedError extends Error {
  static override readonly name = 'SnapshotDamagedError'
  override readonly name = 'SnapshotDamagedError'
  readonly snapshotId: string
  readonly chunk: number

  constructor(snapshotId: string, chunk: number, detail: string, cause?: unknown) {
    super(`Chunk ${chunk} of snapshot ${snapshotId} is damaged: ${detail}`, cause === undefined ? undefined : { cause })
    this.snapshotId = snapshotId
    this.chunk = chunk
  }
}

/** The description of a snapshot, or the way it is written, breaks a limit. Nothing was kept. */
export class SnapshotRefusedError extends Error {
  static override readonly name = 'SnapshotRefusedError'
  override readonly name = 'SnapshotRefusedError'

  constructor(detail: string) {
    super(`The snapshot was refused: ${detail}`)
  }
}
