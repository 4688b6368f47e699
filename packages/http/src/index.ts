/**
 * The HTTP listener that all APIs of a peer share. It authenticates requests, checks their origin, and limits their
 * rate and their memory use. The folder `api/` contains the helpers that several APIs use to read requests and write
 * responses.
 *
 * @packageDocumentation
 */

export { answerBytes, endWith } from './api/byte-answer.ts'
export {
  type DeniedPathsComponents,
  readingAlong,
  refuseName,
  refusePath,
  refuseWithTargets
} from './api/denied-paths.ts'
export { cidOfFrame, readCid } from './api/frame-cids.ts'
export { frameAnswers } from './api/framed-answer.ts'
export { withRootWarning, withWarning } from './api/pin-warning.ts'
export { allowedName, checkRecordTimes, mayUseName, refuseKeysToDatacenter } from './api/publish-rights.ts'
export {
  answerKindOfRoute,
  type Call,
  headersOf,
  METHODS,
  RouteServer,
  readsJson,
  roleOfRoute,
  ruleOfRoute
} from './api/route-server.ts'
export { answerLines, linesOfItems, linesOfPages } from './api/stream-answer.ts'
export { isMultipart, pacerOf, readUpload } from './api/upload.ts'
export { AuditLog } from './audit-log.ts'
export {
  type AnonymousAccess,
  abortWithToken,
  allowsAnybody,
  checkRole,
  checkStillAdmitted,
  confirmAdmitted,
  type LimitRule,
  nameOfSender,
  peerFor,
  refusalOr,
  rememberSender,
  type Sender,
  seesAllCids,
  senderOf,
  whileAdmitted
} from './authenticate.ts'
export { belowAdmin, isShownCid } from './below-admin.ts'
export { chunkGroups } from './chunk-groups.ts'
export { cleanLocation } from './clean-path.ts'
export { closeInStages } from './connections.ts'
export { codeOf, type ErrorResponse, errorResponse, retryAfter } from './error-response.ts'
export { readOnClusterTime } from './expire-in.ts'
export { type Caller, callerOf, ignoredHost, mayBeForwarded, TrustedProxies } from './forwarded.ts'
export { checkHook, type EndpointContext, HttpListener, pathOf } from './http-listener.ts'
export { userToken } from './json-web-token.ts'
export { anonymousApis, areApisClosed, openApiWarning } from './open-apis.ts'
export { askDatacenter, isPassedOn, otherDatacenter, roleOfPassedOn, withDatacenter } from './other-datacenter.ts'
export { limitPipelining } from './pipelining.ts'
export { RateLimit } from './rate-limit.ts'
export { readBudget } from './read-budget.ts'
export { linkShare, requestBudget } from './request-budget.ts'
export {
  type Gated,
  holdDuringStart,
  markIfStale,
  requestSignal,
  type StartGate,
  type StartPhase
} from './start-gate.ts'
export { hostRefusal, isAllowedBy } from './web-access.ts'
