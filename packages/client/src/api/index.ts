/**
 * The HTTP API of a Quorate peer: its routes, the JSON of its objects, and its errors. Both the server and the client
 * use these definitions.
 *
 * @packageDocumentation
 */

export * from './access-codec.ts'
export * from './add-codec.ts'
export * from './add-options.ts'
export * from './agent-codec.ts'
export { answerFramePrefix, framedAnswerType, namesFramedAnswer } from './answer-frames.ts'
export * from './audit-codec.ts'
export {
  type BackupExtra,
  backupLimits,
  type ExtraParams,
  type PinsetHead,
  pinsetHeadCodec,
  type RestoredPin,
  type RestoreQuery,
  type SavedStamp,
  withPrivacyPrefix
} from './backup-codec.ts'
export * from './block-frames.ts'
export * from './check-codec.ts'
export * from './claims-codec.ts'
export * from './classify-error.ts'
export * from './content-codec.ts'
export * from './content-url.ts'
export * from './denial-codec.ts'
export * from './denial-groups.ts'
export * from './durations.ts'
export * from './error-codes.ts'
export * from './errors.ts'
export * from './event-codec.ts'
export * from './file-codec.ts'
export * from './health-codec.ts'
export * from './identifiers.ts'
export { refusesExtendedOptions } from './ipfs-cluster-errors.ts'
export { type Codec, DecodeError, encodeJson, type JsonValue, parseJson } from './json.ts'
export * from './mirror-codec.ts'
export * from './name-codec.ts'
export * from './ndjson.ts'
export * from './owner-codec.ts'
export * from './peer-codec.ts'
export { changedPinCodec, checkPinDepth, type Pin, type PinOptions, pinCodec } from './pin-codec.ts'
export * from './pin-limits.ts'
export * from './pin-many-codec.ts'
export { defaultPinOptions, pinOptionsQuery, readPinOptions, writePinOptions } from './pin-options.ts'
export type { PinQuery } from './pin-query.ts'
export { defaultPinSearch, type PinPage, type PinSearch, pinPageCodec, pinSearchQuery } from './pin-search.ts'
export * from './policy-codec.ts'
export * from './privacy.ts'
export * from './public-link.ts'
export type { QueryCodec } from './query.ts'
export * from './raft-codec.ts'
export * from './route.ts'
export {
  type AdmitQuery,
  type EventsQuery,
  type ForceLeaveQuery,
  type InviteQuery,
  type InviteStoringQuery,
  type JoinQuery,
  type LogQuery,
  logLevels,
  type MembersQuery
} from './routes/agent.ts'
export type { ContentQuery, ListingQuery } from './routes/content.ts'
export {
  type FileCondition,
  type FilePairQuery,
  type FileQuery,
  type FindQuery,
  type LockOverride,
  type MkdirOptions,
  type MoveFileOptions,
  type PlaceFileOptions,
  parseFileMode,
  parseRetention,
  type RemoveFileOptions,
  type RepairFilesOptions,
  type RestoreFileOptions,
  type RollbackFilesOptions,
  type TouchFileOptions,
  type WriteFileOptions
} from './routes/files.ts'
export type {
  AllocationsQuery,
  CidParams,
  ConsistencyQuery,
  LocalQuery,
  NameParams,
  PathParams,
  PeerParams
} from './routes/parameters.ts'
export type { PeerRemoveQuery, TransferQuery } from './routes/peers.ts'
export type { PinManyQuery, StatusQuery } from './routes/pins.ts'
export {
  type LargestPins,
  type SizedPin,
  type SizeGap,
  type SizesQuery,
  sizedPinCodec,
  sizeLimits
} from './routes/sizes.ts'
export { type Routes, routes } from './routes.ts'
export * from './saved-denials.ts'
export * from './share-id.ts'
export * from './share-lookup.ts'
export * from './status.ts'
export * from './status-codec.ts'
export * from './sync-codec.ts'
export * from './text-encoding.ts'
export * from './times.ts'
export * from './token-text.ts'
export * from './trash-codec.ts'
export * from './tree-mark.ts'
export type * from './types.ts'
export * from './version-codec.ts'
export * from './worker-codec.ts'
