/**
 * A typed client for the HTTP API of a Quorate peer, for Node.js and browsers. The definitions of the routes, objects
 * and errors are also available separately, as `@quorate/client/api`.
 *
 * @packageDocumentation
 */

export * from './api/index.ts'
export { parseApiAddress, resolveDnsaddr } from './api-address.ts'
export type { BackupCalls, PinsetStream } from './backup-calls.ts'
export * from './backup-schedule.ts'
export {
  type LocalOptions,
  QuorateClient,
  type RouteRequest,
  type StatusAllOptions
} from './client.ts'
export type { ContentCalls, ListOptions, ReadOptions } from './content-calls.ts'
export { type ClientOptions, createClient } from './create-client.ts'
export type { DenialCalls } from './denial-calls.ts'
export { ClientConfigError, endpointFromMultiaddr, endpointFromUrl } from './endpoint.ts'
export type { FileCalls } from './file-calls.ts'
export type { AddContent, AddSource } from './multipart.ts'
export type { NameCalls } from './name-calls.ts'
export * from './overview.ts'
export { mayNeedSmallerParts, PartSizer, retryPauseMs } from './part-sizer.ts'
export type { PinManyItem } from './payloads.ts'
export * from './public-details.ts'
export * from './public-reach.ts'
export type { AbortOptions, QuorateClientInit } from './requester.ts'
export * from './shares.ts'
export type { SizeCalls } from './size-calls.ts'
export type { DifferenceCalls, DifferenceOptions, DifferenceTarget, UploadCalls } from './sync-calls.ts'
export { type BodyPart, type Endpoint, RequestTimeoutError, type Transport, TransportError } from './transport.ts'
export type { AddCallOptions } from './upload.ts'
export type { FollowCalls, PublishVersionOptions, VersionCalls } from './version-calls.ts'
export * from './wait.ts'
