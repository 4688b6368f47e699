/** The routes that export and restore data for backups. IPFS Cluster's API has none of these routes. */

import {
  backupLimits,
  extraCodec,
  extraParams,
  notesCodec,
  partialQuery,
  pinsetHeadCodec,
  publishedCountCodec,
  restoredPinCodec,
  restoreQuery,
  savedStampsCodec,
  storedCodec
} from '../backup-codec.ts'
import { bytes, objectOf, route, streamOf } from './declare.ts'

export const backupRoutes = {
  backupNames: route('POST', '/backup/names/export', {
    isInternal: true,
    role: 'admin',
    answer: objectOf(extraCodec),
    meaning: 'Exports all IPNS names with their private keys, for a backup.'
  }),
  backupRestoreNames: route('POST', '/backup/names/import', {
    isInternal: true,
    role: 'admin',
    body: extraCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(notesCodec),
    meaning: 'Restores IPNS names from a backup. Names that the cluster already has are skipped.'
  }),
  backupSeries: route('GET', '/backup/series', {
    isInternal: true,
    role: 'read',
    answer: streamOf(extraCodec),
    meaning:
      'Exports three kinds of data for a backup: the versions of each IPNS name, the pins that follow a name, and the denied CIDs. If the cluster has owners, the role `admin` is required.'
  }),
  backupRestoreSeries: route('POST', '/backup/series', {
    isInternal: true,
    role: 'admin',
    query: partialQuery,
    body: extraCodec,
    maxBodyBytes: backupLimits.seriesBytes,
    answer: objectOf(notesCodec),
    meaning:
      'Restores one line that `GET /backup/series` has exported: the versions of an IPNS name, a pin that follows a name, or a list of denied CIDs.'
  }),
  backupOwners: route('GET', '/backup/owners', {
    isInternal: true,
    role: 'read',
    answer: streamOf(extraCodec),
    meaning:
      'Exports the owners, together with their queued and failed pins, for a backup. If the cluster has owners, the role `admin` is required.'
  }),
  backupRestoreOwners: route('POST', '/backup/owners', {
    isInternal: true,
    role: 'admin',
    body: extraCodec,
    maxBodyBytes: backupLimits.ownersBytes,
    answer: objectOf(notesCodec),
    meaning:
      'Restores the owners and pins that `GET /backup/owners` has exported. Entries that the cluster already has are skipped.'
  }),
  // The first line of the response is a `PinsetHead`, and each following line is a pin.
  backupPins: route('GET', '/backup/pins', {
    isInternal: true,
    role: 'read',
    answer: streamOf(pinsetHeadCodec),
    meaning:
      'Exports a consistent snapshot of the pinset, for a backup. If the cluster has owners, the role `admin` is required.'
  }),
  backupBlocks: route('POST', '/backup/blocks', {
    isInternal: true,
    role: 'read',
    body: 'frames',
    answer: bytes,
    meaning:
      'Returns the blocks whose CIDs are listed in the body, for a backup. Each block is read from any member that has it.'
  }),
  backupStored: route('POST', '/backup/stored', {
    isInternal: true,
    role: 'admin',
    body: 'frames',
    answer: objectOf(storedCodec),
    meaning: 'Reports which of the CIDs in the body are pinned and have a complete copy on at least one peer.'
  }),
  // This requires `admin`, because it sets fields that the role `pin` cannot set, such as a pin's timestamp and type.
  backupRestore: route('POST', '/backup/pins', {
    isInternal: true,
    role: 'admin',
    query: restoreQuery,
    body: 'frames',
    answer: streamOf(restoredPinCodec),
    meaning:
      'Restores pins from a backup. The body contains the pins and their blocks. The peer responds when the copies have been made.'
  }),
  backupPrivacy: route('POST', '/backup/privacy', {
    isInternal: true,
    role: 'admin',
    answer: objectOf(notesCodec),
    meaning: 'Prepares the cluster for a restore of private pins. If it cannot keep them private, a note says why.'
  }),
  backupPublish: route('POST', '/backup/publish', {
    isInternal: true,
    role: 'admin',
    body: savedStampsCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(publishedCountCodec),
    meaning:
      'Publishes those of the listed pins that an earlier restore has made private, and that are unchanged since.'
  }),
  backupServiceCount: route('GET', '/backup/services/count', {
    isInternal: true,
    role: 'read',
    answer: objectOf(extraCodec),
    meaning: 'Counts the registered services and checks, so that a backup without the role `admin` knows what it lacks.'
  }),
  backupExtra: route('GET', '/backup/extras/:kind', {
    isInternal: true,
    role: 'admin',
    params: extraParams,
    answer: objectOf(extraCodec),
    meaning:
      'Exports further data for a backup. `:kind` is `services` for the services registered on all nodes, or `tokens` for the hashes of the access tokens.'
  }),
  backupRestoreExtra: route('POST', '/backup/extras/:kind', {
    isInternal: true,
    role: 'admin',
    params: extraParams,
    body: extraCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(notesCodec),
    meaning:
      'Restores the services or access tokens that `GET /backup/extras/:kind` has exported. Entries that the cluster already has are skipped.'
  })
}
