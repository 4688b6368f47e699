/**
 * The table of all errors of the HTTP API. The server uses it to choose the HTTP status of an error, and the client
 * uses it to identify the error in a response. `docs/reference/errors.md` is generated from it.
 *
 * As in IPFS Cluster, the body of an error is `{"code": <status>, "message": "…"}`. Messages that existing clients
 * match on have the same wording as in IPFS Cluster. The error code is sent in {@link errorCodeHeader}, as a header or
 * as a trailer after a stream. IPFS Cluster does not send it, so the client then infers the code from the message, or
 * else from the status.
 */

export interface ErrorCodeEntry {
  /** The HTTP status of this error. */
  readonly status: number
  /** Whether the same request may succeed later. */
  readonly retryable: boolean
  readonly meaning: string
  /** The default message. */
  readonly message: string
  /** Matches the messages of this error, for responses without an error code. */
  readonly pattern?: RegExp
}

// The `& string` makes TypeScript display the name of this type instead of the whole union.
export type ErrorCode = keyof typeof table & string

/** The response header with the {@link ErrorCode}. */
export const errorCodeHeader = 'X-Quorate-Error'

/**
 * Distinguishes some causes of the error `not-ready`:
 *
 * - `starting`: the peer is still starting.
 * - `feature-off`: the request needs a feature that is disabled until every server runs a release that supports it.
 */
export type ErrorReason = 'starting' | 'feature-off'

/**
 * The response header that contains the {@link ErrorReason}, if the error has one. After a stream, it is sent as a
 * trailer.
 */
export const errorReasonHeader = 'X-Quorate-Reason'

/** This response header is `true` if the peer answered from its own data because there was no quorum in time. */
export const staleHeader = 'X-Quorate-Stale'

/**
 * The HTTP trailer that contains the error message if a streamed response fails after it has begun. It is empty on
 * success.
 */
export const streamErrorTrailer = 'X-Stream-Error'

const table = {
  'bad-request': {
    status: 400,
    retryable: false,
    meaning: 'A parameter, the path or the body is invalid. Nothing was changed.',
    message: 'bad request'
  },
  unauthorized: {
    status: 401,
    retryable: false,
    meaning: 'Credentials are missing or wrong.',
    message: 'unauthorized: no auth provided',
    pattern: /^unauthorized/
  },
  forbidden: {
    status: 403,
    retryable: false,
    meaning:
      'The request comes from a web page of another origin, contains an unknown host name, comes from a datacenter without this permission, or has a token of an owner or for some names that may not do this. Nothing was changed.',
    message: 'forbidden'
  },
  'role-missing': {
    status: 403,
    retryable: false,
    meaning:
      'The credentials are valid, but their role does not allow this request. The message names the role that is needed.',
    message: 'this request needs another role',
    pattern: /^this request needs the role /
  },
  'route-not-found': {
    status: 404,
    retryable: false,
    meaning: 'The path does not exist.',
    message: 'not found'
  },
  'pin-not-found': {
    status: 404,
    retryable: false,
    meaning: 'The CID is not in the pinset.',
    message: 'pin is not part of the pinset',
    pattern: /pin is not part of the pinset$/
  },
  'member-not-found': {
    status: 404,
    retryable: false,
    meaning: 'No node of the group has this name.',
    message: 'No node found with this name',
    pattern: /^No node found with name/
  },
  'token-not-found': {
    status: 404,
    retryable: false,
    meaning: 'No access token has this ID.',
    message: 'no access token has this ID',
    pattern: /^no access token has the ID/
  },
  'owner-not-found': {
    status: 404,
    retryable: false,
    meaning: 'No owner has this name.',
    message: 'there is no such owner'
  },
  'owner-exists': {
    status: 409,
    retryable: false,
    meaning: 'An owner has this name already. Nothing was changed.',
    message: 'the owner exists already'
  },
  'owner-in-use': {
    status: 409,
    retryable: false,
    meaning:
      'The owner still has pins or names, or other content whose deletion was not confirmed with `purge-trash`. Nothing was changed.',
    message: 'the owner still has content'
  },
  'over-quota': {
    status: 413,
    retryable: false,
    meaning: 'The content would take an owner past a limit. The message has the usage and the limit.',
    message: 'the quota is used up'
  },
  'content-denied': {
    status: 410,
    retryable: false,
    meaning: 'The operators have denied or erased this content, or a denylist has it.',
    message: 'this content is not available here'
  },
  'denial-not-found': {
    status: 404,
    retryable: false,
    meaning: 'The CID is not in the list of denied content.',
    message: 'this content is not denied'
  },
  'name-not-found': {
    status: 404,
    retryable: false,
    meaning: 'The cluster has no IPNS name with this label or key.',
    message: 'the cluster has no such name',
    pattern: /^the cluster has no (such )?name/
  },
  'name-exists': {
    status: 409,
    retryable: false,
    meaning: 'The cluster has an IPNS name with this label or key already. Nothing was changed.',
    message: 'the name exists already'
  },
  'name-changed': {
    status: 409,
    retryable: false,
    meaning: 'Another request has changed the IPNS name in the meantime. This one changed nothing.',
    message: 'the name has changed'
  },
  'unknown-datacenter': {
    status: 404,
    retryable: false,
    meaning: 'No datacenter that this one knows has this name. The message lists the known ones.',
    message: 'there is no such datacenter',
    pattern: /^there is no datacenter /
  },
  'datacenter-unreachable': {
    status: 503,
    retryable: true,
    meaning: 'No server of the other datacenter answers, or the one that was asked failed before it had answered.',
    message: 'the datacenter could not be reached'
  },
  'method-not-allowed': {
    status: 405,
    retryable: false,
    meaning: 'The path does not support this method.',
    message: 'method not allowed'
  },
  'request-timeout': {
    status: 408,
    retryable: true,
    meaning: 'The request did not arrive within the time limit.',
    message: 'the request did not arrive in time'
  },
  'too-large': {
    status: 413,
    retryable: false,
    meaning: 'The body of the request is too large.',
    message: 'request body too large'
  },
  'rate-limited': {
    status: 429,
    retryable: true,
    meaning:
      'The caller has sent more requests than `rate_limit` allows, or the request needs more memory or work than the peer has left for readers. Nothing was changed. The header `Retry-After` says how long to wait.',
    message: 'too many requests'
  },
  'invalid-pin': {
    status: 400,
    retryable: false,
    meaning: 'The options of a pin contradict each other, the configuration, or the existing pin.',
    message: 'invalid pin',
    pattern: /^(cluster\.replication_factor_|pin\.ExpireAt set before|cannot repin |this pin type cannot be updated)/
  },
  'pin-protected': {
    status: 409,
    retryable: false,
    meaning:
      'The pin is protected against removal. Remove the protection first. For an erasure, it may also be a protected pin that could not be searched. Nothing was changed.',
    message: 'the pin is protected'
  },
  'not-enough-allocations': {
    status: 500,
    retryable: true,
    meaning: 'Fewer running peers with free space than the replication factor requires.',
    message: 'not enough peers to allocate CID',
    pattern: /^not enough peers to allocate CID/
  },
  'no-leader': {
    status: 500,
    retryable: true,
    meaning: 'There was no leader in time for a write, because no majority of the servers is connected.',
    message: 'timed out waiting for leader: context deadline exceeded',
    pattern: /^timed out waiting for leader/
  },
  'consensus-unavailable': {
    status: 503,
    retryable: true,
    meaning: 'There was no quorum in time for a linearizable read, or it is unknown whether a write was applied.',
    message: 'no quorum could be reached',
    pattern: /^no quorum could be reached/
  },
  'last-peer': {
    status: 400,
    retryable: false,
    meaning: 'The only peer of a cluster cannot be removed.',
    message: 'cannot remove ourselves from a 1-peer cluster',
    pattern: /^cannot remove ourselves from a 1-peer cluster/
  },
  'peer-needed': {
    status: 409,
    retryable: false,
    meaning:
      'The peer cannot be removed: it has the only copy of some pins, and no other peer can take them, or too few of the other servers answer. It is still a member.',
    message: 'the cluster needs the peer'
  },
  'transfer-refused': {
    status: 400,
    retryable: false,
    meaning:
      'The given peer cannot become leader, because it already is the leader or does not vote. Nothing was changed.',
    message: 'cannot hand leadership over'
  },
  'transfer-failed': {
    status: 503,
    retryable: true,
    meaning: 'The other peer did not become leader in time, or a third peer did.',
    message: 'leadership was not handed over'
  },
  'peer-unreachable': {
    status: 500,
    retryable: true,
    meaning: 'A peer that is needed for this request did not answer.',
    message: 'the peer could not be reached'
  },
  'read-only': {
    status: 500,
    retryable: false,
    meaning: 'This peer accepts no writes, because it is configured as a follower.',
    message: 'this peer is configured to be in follower mode. Write operations are disabled',
    pattern: /^this peer is configured to be in follower mode/
  },
  'disk-full': {
    status: 507,
    retryable: true,
    meaning:
      'The disk of the leader is full, and no other server can take over. Nothing was pinned. Pins can still be removed.',
    message: 'the disk is full'
  },
  'ipfs-error': {
    status: 500,
    retryable: false,
    meaning: 'The IPFS node returned an error.',
    message: 'IPFS error',
    pattern: /^IPFS error /
  },
  'ipfs-unavailable': {
    status: 500,
    retryable: true,
    meaning: 'The IPFS node cannot be reached.',
    message: 'the IPFS node could not be reached'
  },
  'ipfs-timeout': {
    status: 504,
    retryable: true,
    meaning:
      'The IPFS node did not answer within `ipfs_request_timeout`. Usually it is searching for content that no node has.',
    message: 'the IPFS node did not answer in time'
  },
  'content-not-found': {
    status: 404,
    retryable: false,
    meaning: 'A part of the path does not exist.',
    message: 'the path leads nowhere'
  },
  'file-exists': {
    status: 409,
    retryable: false,
    meaning: 'The tree already has a file or folder at this path. Nothing was changed.',
    message: 'the path exists already'
  },
  'file-changed': {
    status: 409,
    retryable: false,
    meaning: 'The path in the tree does not have the CID that the request expects. Nothing was changed.',
    message: 'the path has changed'
  },
  'add-failed': {
    status: 500,
    retryable: false,
    meaning:
      'No IPFS node could store the blocks of an upload. Peers of IPFS Cluster also return this for malformed content.',
    message: 'adding failed',
    pattern: /^(failed to put block on all destinations|only CAR files with a single root|cannot wrap a CAR file)/
  },
  'not-ready': {
    status: 503,
    retryable: true,
    meaning:
      'The peer is starting, or waits for its cluster. Nothing was changed. The message has the reason, and `Retry-After` the time to wait.',
    message: 'this peer is not ready yet',
    pattern: /^this peer is not ready yet/
  },
  'shutting-down': {
    status: 503,
    retryable: true,
    meaning: 'The peer is stopping.',
    message: 'the peer is shutting down'
  },
  'too-many-streams': {
    status: 503,
    retryable: true,
    meaning:
      'The peer serves as many streams of events, or requests of backups, as it can. Use another peer, or try again later.',
    message: 'too many streams of events are open'
  },
  'response-timeout': {
    status: 503,
    retryable: true,
    meaning: 'The response took longer than `write_timeout`. The request may have been completed.',
    message: 'the answer took longer than write_timeout allows'
  },
  internal: {
    status: 500,
    retryable: false,
    meaning: 'An unexpected error. The log of the peer has the details.',
    message: 'internal error'
  }
}

export const errorCodes: Readonly<Record<ErrorCode, ErrorCodeEntry>> = table
