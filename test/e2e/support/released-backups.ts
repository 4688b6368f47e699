/** Describes the backups that releases have written, in the archives `../folders/backup-VERSION.tar.gz`. */

/** Beside it, an archive has the encrypted target in `target`, and its key in `identity`. */
export interface BackupManifest {
  /** The CIDs of the pins by their kind. */
  readonly pins: Readonly<Record<'plain' | 'direct' | 'sharded' | 'protected' | 'owned', string>>
  readonly denied: string
  readonly erased: string
  /** The ID of the IPNS name, which has two versions and a pin that follows it. */
  readonly name: string
  /** Of the owner. It is valid only in a cluster that has restored this backup. */
  readonly token: string
  /** From 0.16.1 on, the operators and the owner each have a tree with a replaced and a removed file. */
  readonly hasTrees: boolean
  /** From 0.21.1 on. */
  readonly share?: string
}

export const OWNER_QUOTA_BYTES = 10_000_000

/** The name of the owner, the IPNS name, the service and the folder. One cluster can restore all backups side by side. */
export const labelOf = (version: string): string => `v${version.replaceAll('.', '-')}`

/** About 3,000 bytes, which differ for each release and purpose. */
export const textOf = (version: string, purpose: string): string =>
  Array.from({ length: 150 }, (_, line) => `${version} ${purpose} ${line}\n`).join('')
