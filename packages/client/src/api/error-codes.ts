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
 * If this header of a `GET` request is `true`, the peer first catches up with a majority. A response without
 * {@link staleHeader} then has every change that was acknowledged before the request.
 */
export const confirmHeader = 'X-Quorate-Confirm'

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
    meaning: 'The request has no credentials, or its credentials are wrong.',
    message: 'unauthorized: no auth provided',
    pattern: /^unauthorized/
  },
  forbidden: {
    status: 403,
    retryable: false,
    meaning:
      'The request is not allowed, for a reason other than the caller’s role. The message gives the reason, and [the common causes](#causes-of-forbidden) are listed below. Nothing was changed.',
    message: 'forbidden'
  },
  'role-missing': {
    status: 403,
    retryable: false,
    meaning:
      'The credentials are valid, but their role does not allow this request. The message says which role is required.',
    message: 'this request needs another role',
    pattern: /^this request needs the role /
  },
  'route-not-found': {
    status: 404,
    retryable: false,
    meaning: 'The API has no route with this path.',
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
    meaning: 'The cluster knows no node with this name.',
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
  'upload-not-found': {
    status: 404,
    retryable: false,
    meaning:
      'The peer has no upload in parts with this ID. It has expired, or was begun at another peer or before a restart.',
    message: 'this peer has no upload with this ID'
  },
  'owner-not-found': {
    status: 404,
    retryable: false,
    meaning: 'No owner (tenant) has this name.',
    message: 'there is no such owner'
  },
  'owner-exists': {
    status: 409,
    retryable: false,
    meaning: 'An owner (tenant) with this name already exists. Nothing was changed.',
    message: 'the owner exists already'
  },
  'owner-in-use': {
    status: 409,
    retryable: false,
    meaning:
      'The owner (tenant) cannot be removed, because it still has content or IPNS names. If its only remaining content is in the trash or was uploaded without being pinned, repeat the request with `purge-trash=true`. Nothing was changed.',
    message: 'the owner still has content'
  },
  'over-quota': {
    status: 413,
    retryable: false,
    meaning:
      'The request would exceed one of the limits of an owner (tenant). The message states the usage and the limit.',
    message: 'the quota is used up'
  },
  'content-denied': {
    status: 410,
    retryable: false,
    meaning: 'The content is blocked, because the operators have denied or erased it, or because it is on a denylist.',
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
    meaning: 'The cluster already has an IPNS name with this label or key. Nothing was changed.',
    message: 'the name exists already'
  },
  'name-changed': {
    status: 409,
    retryable: false,
    meaning: 'Another request changed the IPNS name while this request was running. This request changed nothing.',
    message: 'the name has changed'
  },
  'unknown-datacenter': {
    status: 404,
    retryable: false,
    meaning: 'The requested datacenter is unknown. The message lists the known datacenters.',
    message: 'there is no such datacenter',
    pattern: /^there is no datacenter /
  },
  'datacenter-unreachable': {
    status: 503,
    retryable: true,
    meaning:
      'No server of the requested datacenter responded. If the request reached one of those servers, it may still have been carried out.',
    message: 'the datacenter could not be reached'
  },
  'method-not-allowed': {
    status: 405,
    retryable: false,
    meaning: 'The path does not support this HTTP method. The header `Allow` lists the methods that it supports.',
    message: 'method not allowed'
  },
  'request-timeout': {
    status: 408,
    retryable: true,
    meaning: 'The caller sent the request too slowly, and the peer timed out while reading it.',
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
      'The caller has sent more requests than `rate_limit` allows, or the peer has too little memory or capacity left for this request. Nothing was changed. The header `Retry-After` says how many seconds to wait.',
    message: 'too many requests'
  },
  'invalid-pin': {
    status: 400,
    retryable: false,
    meaning:
      'The options of the pin conflict with each other, with the configuration, or with the existing pin of this CID.',
    message: 'invalid pin',
    pattern: /^(cluster\.replication_factor_|pin\.ExpireAt set before|cannot repin |this pin type cannot be updated)/
  },
  'pin-protected': {
    status: 409,
    retryable: false,
    meaning:
      'The request would remove a pin that is [protected against removal](api-pins.md#protected-pins). A request to erase content also fails with this error if the cluster cannot check whether a protected pin contains that content. Nothing was changed.',
    message: 'the pin is protected'
  },
  'not-enough-allocations': {
    status: 500,
    retryable: true,
    meaning: 'The minimum replication factor is higher than the number of running peers with free space.',
    message: 'not enough peers to allocate CID',
    pattern: /^not enough peers to allocate CID/
  },
  'no-leader': {
    status: 500,
    retryable: true,
    meaning:
      'A write timed out while waiting for a leader. No leader can be elected until a majority of the servers is connected.',
    message: 'timed out waiting for leader: context deadline exceeded',
    pattern: /^timed out waiting for leader/
  },
  'consensus-unavailable': {
    status: 503,
    retryable: true,
    meaning:
      'A majority of the servers did not respond in time. A [read that must be up to date](api-pins.md#consistency-of-reads) then fails, because the peer cannot confirm that its data is current. A write that fails with this error may or may not have been applied.',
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
      'The peer was not removed, for one of two reasons. (1) It has the only copy of some pins, and no other peer can store them. (2) Too few of the remaining servers respond to form a majority without it.',
    message: 'the cluster needs the peer'
  },
  'content-at-risk': {
    status: 409,
    retryable: false,
    meaning:
      'The peer was not removed, because it is down and may have the only copy of some content. The message names the pins. Start the peer, or repeat the request with `allow-loss=true`.',
    message: 'the peer may have the only copy of some content'
  },
  'transfer-refused': {
    status: 400,
    retryable: false,
    meaning:
      'Leadership cannot be transferred to the given peer, because that peer is already the leader or is not a voter. Nothing was changed.',
    message: 'cannot hand leadership over'
  },
  'transfer-failed': {
    status: 503,
    retryable: true,
    meaning:
      'A leadership transfer failed: the chosen peer did not become leader in time, or a different peer became leader.',
    message: 'leadership was not handed over'
  },
  'peer-unreachable': {
    status: 500,
    retryable: true,
    meaning: 'Another peer that is needed for this request did not respond.',
    message: 'the peer could not be reached'
  },
  'read-only': {
    status: 500,
    retryable: false,
    meaning: 'This peer refuses writes, because `cluster.follower_mode` is set in its configuration.',
    message: 'this peer is configured to be in follower mode. Write operations are disabled',
    pattern: /^this peer is configured to be in follower mode/
  },
  'disk-full': {
    status: 507,
    retryable: true,
    meaning:
      'A peer has no room for the content, or the leader’s disk is full and no other server can take over as leader. Requests to remove pins and files still work.',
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
      'The IPFS node did not respond within `ipfs_request_timeout`. Usually it is searching the network for content that no node has.',
    message: 'the IPFS node did not answer in time'
  },
  'content-not-found': {
    status: 404,
    retryable: false,
    meaning: 'The content path cannot be resolved, because a file or folder in it does not exist.',
    message: 'the path leads nowhere'
  },
  'file-exists': {
    status: 409,
    retryable: false,
    meaning:
      'A file or folder already exists at this path in the tree (the replicated folder behind `/files`). Nothing was changed.',
    message: 'the path exists already'
  },
  'file-changed': {
    status: 409,
    retryable: false,
    meaning:
      'A path in the tree (the replicated folder behind `/files`) does not have the CID that the request expects, for example in `if-cid`, or it has changed during a download. Nothing was changed.',
    message: 'the path has changed'
  },
  'file-locked': {
    status: 423,
    retryable: false,
    meaning:
      'A WebDAV client has [locked](../start/webdav.md#locks) a file or folder that the request would change. `break-locks=true` overrides the lock. Nothing was changed.',
    message: 'the path is locked'
  },
  'add-failed': {
    status: 500,
    retryable: false,
    meaning:
      'No IPFS node could store the blocks of an upload. If you use `@quorate/client` with IPFS Cluster, this code can also mean that the uploaded content is malformed.',
    message: 'adding failed',
    pattern: /^(failed to put block on all destinations|only CAR files with a single root|cannot wrap a CAR file)/
  },
  'not-ready': {
    status: 503,
    retryable: true,
    meaning:
      'The peer is starting or waiting for its cluster. This error also occurs if the request needs a feature that stays disabled until all servers are upgraded. Nothing was changed. The message gives the reason, and the header `Retry-After` says how many seconds to wait.',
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
      'The peer has reached its limit of concurrent requests of this kind, such as event streams or backup requests. Use another peer, or try again later.',
    message: 'too many streams of events are open'
  },
  'response-timeout': {
    status: 503,
    retryable: true,
    meaning: 'The response took longer than `write_timeout` allows. The operation may still have been carried out.',
    message: 'the answer took longer than write_timeout allows'
  },
  internal: {
    status: 500,
    retryable: false,
    meaning: 'An unexpected error occurred. The peer’s log has the details.',
    message: 'internal error'
  }
}

export const errorCodes: Readonly<Record<ErrorCode, ErrorCodeEntry>> = table
