/** The objects with which the API describes stored content: the entries of a folder, and download URLs. */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

/** The default and the maximum number of entries in one page of a listing. */
export const listingLimits = { default: 100, max: 1000 } as const

/** `file` is the bytes of a file, `raw` is one block, and `tar`, `car` and `zip` are archives. */
export const contentFormats = ['file', 'tar', 'car', 'raw', 'zip'] as const
export type ContentFormat = (typeof contentFormats)[number]

const contentEntry = {
  /**
   * The name in the folder, or an empty string for a bare CID. In a name that is not UTF-8, each invalid byte is
   * replaced with U+FFFD, so read that entry by its `cid`.
   */
  name: s.text,
  cid: s.cid,
  /** `other` is anything that is not UnixFS, such as a CBOR document. `unknown` is an entry that has an `error`. */
  type: s.oneOf(['file', 'directory', 'symlink', 'other', 'unknown'], 'unknown'),
  /**
   * The length of a file in bytes. For a directory, the total size of the blocks below it as its links declare it,
   * which nobody has verified. 0 if the size is unknown.
   */
  size: s.integer,
  /** The permission bits, if they were stored. */
  mode: s.optional(s.integer),
  /** The modification time in seconds since the Unix epoch, if it was stored. */
  mtime: s.optional(s.integer),
  mtimeNsecs: s.optional(s.integer),
  /** What a symlink points to. */
  target: s.optional(s.text),
  /** Why the entry cannot be described, for example because it is denied or because its block is missing. */
  error: s.optional(s.text),
  /** The API's error code for `error`. */
  errorCode: s.optional(s.text)
}
export interface ContentEntry extends s.Shape<typeof contentEntry> {}
export const contentEntryCodec: Codec<ContentEntry> = s.object('entry', contentEntry)

const fileStat = {
  ...contentEntry,
  /** The total size of the entry's block and of all blocks below it, as its links declare it. */
  cumulativeSize: s.integer,
  /** The number of links in the entry's block. */
  childBlocks: s.integer
}
/** Describes a path in a tree. */
export interface FileStat extends s.Shape<typeof fileStat> {}
export const fileStatCodec: Codec<FileStat> = s.object('entry', fileStat)

const foundFile = { path: s.text, ...contentEntry }
/** A file or folder that a search in a tree has found. */
export interface FoundFile extends s.Shape<typeof foundFile> {}
export const foundFileCodec: Codec<FoundFile> = s.object('match', foundFile)

const contentListing = {
  /** The requested path as an `/ipfs/` path. Ask for further pages with it, because an IPNS name may change. */
  path: s.text,
  /** What the path points to. */
  entry: contentEntryCodec,
  /**
   * One page of a directory's entries, in the order in which they are stored. A sharded directory is not sorted by
   * name. A page may have fewer entries than the limit even if more follow.
   */
  entries: s.list(contentEntryCodec),
  /** The cursor to pass as `after` for the next page. It is absent on the last page. */
  next: s.optional(s.text),
  /**
   * A lower bound on the number of entries at all levels of a directory. It is present only for the limit 0, and only
   * if a few blocks show that there are more than 100,000.
   */
  leastEntries: s.optional(s.integer),
  /** Whether strangers cannot get the entry, or that is unknown. It is present only if the request asks for it. */
  isPrivate: s.named('private', s.optional(s.boolean))
}
export interface ContentListing extends s.Shape<typeof contentListing> {}
export const contentListingCodec: Codec<ContentListing> = s.object('listing', contentListing)

const downloadUrlRequest = {
  /** An `/ipfs/` or `/ipns/` path. */
  path: s.text,
  /** @default `file` for a file, `tar` for a directory, and `car` for anything else */
  format: s.optional(s.oneOf(contentFormats)),
  /** The name under which a browser saves the content. @default the end of the path, plus the format's extension */
  filename: s.optional(s.text),
  /** Limits the TAR or ZIP file of a folder to the entries with these names. */
  entries: s.optional(s.strings()),
  /** Asks to show the file instead of saving it. Only common image, audio and video types are ever shown. */
  inline: s.optional(s.boolean)
}
export interface DownloadUrlRequest extends s.Shape<typeof downloadUrlRequest> {}
export const downloadUrlRequestCodec: Codec<DownloadUrlRequest> = s.object('download URL request', downloadUrlRequest)

const downloadUrl = {
  url: s.text,
  /** The end of `url`, from `/download/` on. A page that the API serves appends it to its own address of the API. */
  path: s.text,
  /**
   * The `Content-Type` that the URL answers with. It begins with `image/`, `audio/` or `video/` only if `inline` was
   * requested and the file is safe to show.
   */
  mediaType: s.text,
  expireAtMs: s.named('expire_at', s.time)
}
export interface DownloadUrl extends s.Shape<typeof downloadUrl> {}
export const downloadUrlCodec: Codec<DownloadUrl> = s.object('download URL', downloadUrl)
