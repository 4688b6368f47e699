/** The routes that export and restore data for backups. IPFS Cluster's API has none of these routes. */

import {
  backupLimits,
  extraCodec,
  extraParams,
  notesCodec,
  partialQuery,
  pinsetHeadCodec,
  restoredPinCodec,
  restoreQuery,
  storedCodec
} from '../backup-codec.ts'
import { bytes, objectOf, route, streamOf } from './declare.ts'

export const backupRoutes = {
  backupNames: route('POST', '/backup/names/export', {
    role: 'admin',
    answer: objectOf(extraCodec),
    meaning: 'All names with their private keys, for a backup.'
  }),
  backupRestoreNames: route('POST', '/backup/names/import', {
    role: 'admin',
    body: extraCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(notesCodec),
    meaning: 'Adds the names of the body that are missing.'
  }),
  backupSeries: route('GET', '/backup/series', {
    role: 'read',
    answer: streamOf(extraCodec),
    meaning:
      'Each list of versions, each follow, and the denied CIDs, for a backup. Needs the role `admin` if the cluster has owners.'
  }),
  backupRestoreSeries: route('POST', '/backup/series', {
    role: 'admin',
    query: partialQuery,
    body: extraCodec,
    maxBodyBytes: backupLimits.seriesBytes,
    answer: objectOf(notesCodec),
    meaning: 'Restores the list of versions, the follow or the denials in the body.'
  }),
  backupOwners: route('GET', '/backup/owners', {
    role: 'read',
    answer: streamOf(extraCodec),
    meaning:
      'Each owner, and each of their pins that waits to be fetched, for a backup. Needs the role `admin` if the cluster has owners.'
  }),
  backupRestoreOwners: route('POST', '/backup/owners', {
    role: 'admin',
    body: extraCodec,
    maxBodyBytes: backupLimits.ownersBytes,
    answer: objectOf(notesCodec),
    meaning: 'Adds the owners and waiting pins of the body that are missing.'
  }),
  // The first line of the response is a `PinsetHead`, and each following line is a pin.
  backupPins: route('GET', '/backup/pins', {
    role: 'read',
    answer: streamOf(pinsetHeadCodec),
    meaning:
      'The pinset at one index of the log, for a [backup](#backups). Needs the role `admin` if the cluster has owners. Not part of IPFS Cluster’s API.'
  }),
  backupBlocks: route('POST', '/backup/blocks', {
    role: 'read',
    body: 'frames',
    answer: bytes,
    meaning: 'The blocks of the CIDs in the body, from whichever peer has them.'
  }),
  backupStored: route('POST', '/backup/stored', {
    role: 'admin',
    body: 'frames',
    answer: objectOf(storedCodec),
    meaning: 'Which CIDs of the body are pinned and have a copy.'
  }),
  // This requires `admin`, because it sets fields that the role `pin` cannot set, such as a pin's timestamp and type.
  backupRestore: route('POST', '/backup/pins', {
    role: 'admin',
    query: restoreQuery,
    body: 'frames',
    answer: streamOf(restoredPinCodec),
    meaning: 'Stores the blocks of the body, restores its pins, and waits for their copies.'
  }),
  backupExtra: route('GET', '/backup/extras/:kind', {
    role: 'admin',
    params: extraParams,
    answer: objectOf(extraCodec),
    meaning: 'The registered `services` of all nodes, or the hashes of the `tokens`.'
  }),
  backupRestoreExtra: route('POST', '/backup/extras/:kind', {
    role: 'admin',
    params: extraParams,
    body: extraCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(notesCodec),
    meaning: 'Adds the `services` or `tokens` of the body that are missing.'
  })
}
