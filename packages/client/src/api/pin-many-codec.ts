/**
 * The lines of `POST /pins` and of its answer, as JSON. A line of the request has the fields of a pin as `GET /allocations` answers it. Only `cid`
 * is required, and fields that a peer decides itself are ignored, so that the list of one cluster can be sent to another.
 */

import { type Codec, DecodeError, readObject } from './json.ts'
import type { PinOptions } from './pin-codec.ts'
import { checkPinDepth, pinOptionFields } from './pin-codec.ts'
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
   * The options that the line states. If the CID is pinned already, the pin keeps all others, and `metadata` is added to that of the pin.
   * Undefined: `options` replace all options of the pin.
   */
  readonly stated?: readonly PinOptionName[] | undefined
}

/** The options that a line of `POST /pins` can state. */
export type PinOptionName = Exclude<keyof PinOptions, 'pinUpdate'>

/** The members of a pin, and of the answers of `GET /pins`. Others are refused, because an option with a misspelled name would have no effect. */
export const pinMembers: ReadonlySet<string> = new Set(
  (
    'cid name mode replication_factor_min replication_factor_max shard_size user_allocations expire_at metadata origins protected ' +
    'type allocations max_depth reference timestamp pin_update created peer_map'
  ).split(' ')
)

/** The member of a line that has each option. */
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
  protected: 'protected'
}

export const pinOptionNames = Object.keys(memberOf) as readonly PinOptionName[]

/** The options that a line states, also with an empty value or null. */
export const statedOptions = (line: object): readonly PinOptionName[] =>
  pinOptionNames.filter((name) => memberOf[name] in line)

const lineOptions = {
  ...pinOptionFields,
  // The pin that this one was copied from. The line has the copied options, and that pin may be gone.
  pinUpdate: { ...pinOptionFields.pinUpdate, decode: () => undefined },
  origins: s.strings(s.parsed(parseOrigin))
}
const optionsCodec: Codec<PinOptions> = s.object('pin', lineOptions)

export const pinRequestCodec: Codec<PinRequest> = {
  encode: ({ cid, options, stated }) => {
    /** An option with its default value is left out, unless it is stated. */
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
      protected: written('protected', options.protected === true, options.protected === true)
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
  /** The number of the line in the request, from 1 on. */
  line: s.integer,
  /** Empty if the line contains no CID. */
  cid: s.converted(s.unlessBlank(s.cid), (found) => found ?? ''),
  /** The reason if the pin was refused. Otherwise empty. */
  error: s.omitEmpty(s.text),
  /** Set if the CID was pinned before, and the line has given it an earlier expiry or fewer copies. */
  warning: s.optional(s.text)
}
/** The answer to one line of `POST /pins`. */
export interface PinAnswer extends s.Shape<typeof pinAnswer> {}
export const pinAnswerCodec: Codec<PinAnswer> = s.object('answer', pinAnswer)
