/** The routes for the identity and health of the peer that receives the request. */

import { readyCodec } from '../health-codec.ts'
import type { Codec, JsonValue } from '../json.ts'
import { peerInfoCodec, versionCodec } from '../peer-codec.ts'
import { nothing, objectOf, route } from './declare.ts'

const anyJson: Codec<JsonValue> = { encode: (value) => value, decode: (value) => value as JsonValue }

export const nodeRoutes = {
  id: route('GET', '/id', {
    role: 'read',
    answer: objectOf(peerInfoCodec),
    meaning: 'The ID, addresses and IPFS node of the peer, and the members.'
  }),
  version: route('GET', '/version', {
    role: 'read',
    ownerRole: 'read',
    answer: objectOf(versionCodec),
    meaning: 'The version of the peer.'
  }),
  health: route('GET', '/health', {
    role: 'none',
    answer: nothing,
    meaning: 'Succeeds while the peer is running.'
  }),
  healthReady: route('GET', '/health/ready', {
    role: 'none',
    answer: objectOf(readyCodec),
    meaning:
      'Succeeds if the peer can read and write pins. Otherwise 503 and `not-ready`, with what it waits for. Not part of IPFS Cluster’s API.'
  }),
  openapi: route('GET', '/openapi.json', {
    role: 'none',
    answer: objectOf(anyJson),
    meaning: 'This API as an OpenAPI 3.1 document. Not part of IPFS Cluster’s API.'
  })
}
