/**
 * The JSON lines of the request and response of `POST /pins`. A request line has the same fields as a pin from
 * `GET /allocations`, but only `cid` is required. Fields that the peer determines itself are ignored, so the pin list
 * of one cluster can be sent to another cluster unchanged.
 */

import { type Codec, DecodeError, readObject } from './json.ts'
import { checkPinDepth, type PinOptions, pinOptionFields } from './pin-codec.ts'
import { checkPinOptions } from './pin-limits.ts'
import { parseOrigin } from './pin-options.ts'
import * as s from './shape.ts'
import { formatTime } from './times.ts'
import type { CidString } from './types.ts'

/** One line of `POST /pins`, which pins many CIDs. */
export interface PinRequest {
  readonly cid: CidString
  readonly options: PinOptions
  /**
   * The names of the options that the line sets explicitly. If the CID is already pinned, the pin keeps its other
   * options, and `metadata` is merged into the pin's metadata. If this is undefined, `options` replaces all options of
   * the pin.
   */
  readonly stated?: readonly PinOptionName[] | undefined
}

/** The name of an option that a line of `POST /pins` can set. */
export type PinOptionName = Exclude<keyof PinOptions, 'pinUpdate' | 'isForeign'>

/**
 * The JSON members that a line may have: the members of a pin, and of an item from `GET /pins`. Other members are
 * rejected, so that a misspelled option is not silently ignored.
 */
export const pinMembers: ReadonlySet<string> = new Set(
  (
    'cid name mode replication_factor_min replication_factor_max shard_size user_allocations expire_at metadata origins protected ' +
    'private type allocations max_depth reference timestamp pin_update created peer_map'
  ).split(' ')
)

/** Maps each option to its JSON member in a line. */
const memberOf: Readonly<Record<PinOptionName, string>> = {
  name: 'name',
  mode: 'mode',
  replicationFactorMin: 'replication_factor_min',
  replicationFactorMax: 'replication_factor_max',
  shardSizeBytes: 'shard_size',
  userAllocations: 'user_allocations',
  expireAtMs: 'expire_at',
  metadata: 'metadata',
  origins: 'origins',
  protected: 'protected',
  private: 'private'
}

export const pinOptionNames = Object.keys(memberOf) as readonly PinOptionName[]

/** Returns the options that a line sets explicitly. An option counts as set even if its value is empty or null. */
export const statedOptions = (line: object): readonly PinOptionName[] =>
  pinOptionNames.filter((name) => memberOf[name] in line)

const lineOptions = {
  ...pinOptionFields,
  // `pin_update` is ignored. It names the pin from which the options were copied, but the line already has those
  // options, and that pin may have been removed.
  pinUpdate: { ...pinOptionFields.pinUpdate, decode: () => undefined },
  origins: s.strings(s.parsed(parseOrigin))
}
const optionsCodec: Codec<PinOptions> = s.object('pin', lineOptions)

export const pinRequestCodec: Codec<PinRequest> = {
  encode: ({ cid, options, stated }) => {
    /** Omits an option that has its default value, unless `stated` lists it. */
    const written = <T>(name: PinOptionName, isSet: boolean, value: T): T | undefined =>
      isSet || stated?.includes(name) === true ? value : undefined
    const { name, mode, replicationFactorMin: min, replicationFactorMax: max, userAllocations, origins } = options
    const metadata = new Map(Object.entries(options.metadata))
    return {
      cid,
      name: written('name', name !== '', name),
      mode: written('mode', mode !== 'recursive', mode),
      replication_factor_min: written('replicationFactorMin', min !== 0, min),
      replication_factor_max: written('replicationFactorMax', max !== 0, max),
      shard_size: written('shardSizeBytes', options.shardSizeBytes !== 0, options.shardSizeBytes),
      user_allocations: written('userAllocations', userAllocations.length > 0, userAllocations),
      expire_at: written('expireAtMs', options.expireAtMs !== undefined, formatTime(options.expireAtMs)),
      metadata: written('metadata', metadata.size > 0, metadata),
      origins: written('origins', origins.length > 0, origins),
      protected: written('protected', options.protected === true, options.protected === true),
      private: options.private
    }
  },

  decode: (value) => {
    const json = readObject(value, 'pin')
    for (const member in json) {
      if (!pinMembers.has(member)) throw new DecodeError(`pin.${member.slice(0, 80)}`, 'a pin has no such field')
    }
    const type = s.text.decode(json.type, 'pin.type')
    if (type !== '' && type !== 'pin') {
      throw new DecodeError(
        'pin.type',
        `${JSON.stringify(type.slice(0, 80))} belongs to a sharded DAG and cannot be pinned`
      )
    }
    checkPinDepth(json)
    const options = optionsCodec.decode(json)
    if (options.shardSizeBytes < 0) throw new DecodeError('pin.shard_size', `${options.shardSizeBytes} is less than 0`)
    checkPinOptions(options)
    return { cid: s.cid.decode(json.cid, 'pin.cid'), options }
  },

  schema: s.object('pin', { cid: s.cid, ...lineOptions }).schema
}

const pinAnswer = {
  /** The number of the request line that this result belongs to, starting at 1. */
  line: s.integer,
  /** The CID from the request line. Empty if the line contains no CID. */
  cid: s.converted(s.unlessBlank(s.cid), (found) => found ?? ''),
  /** Why the pin was refused. Empty if it was accepted. */
  error: s.omitEmpty(s.text),
  /** Set if the pin did not get the privacy that the line expects. */
  warning: s.optional(s.text)
}
/** The answer to one line of `POST /pins`. */
export interface PinAnswer extends s.Shape<typeof pinAnswer> {}
export const pinAnswerCodec: Codec<PinAnswer> = s.object('answer', pinAnswer)
