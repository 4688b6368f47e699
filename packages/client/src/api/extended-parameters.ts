/**
 * The import parameters that IPFS Cluster lacks. Each row has the parameter, its option and its default.
 * An option is omitted if it has its default value.
 */
export const extended = [
  ['only-hash', 'onlyHash', false],
  ['inline', 'inline', false],
  ['inline-limit', 'inlineLimitBytes', 32],
  ['max-file-links', 'maxFileLinks', 0],
  ['max-directory-links', 'maxDirectoryLinks', 0],
  ['max-hamt-fanout', 'maxHamtFanout', 0],
  ['empty-dirs', 'emptyDirs', true],
  ['preserve-mode', 'preserveMode', false],
  ['preserve-mtime', 'preserveMtime', false],
  ['file-mode', 'fileMode', 0],
  ['mtime', 'mtime', 0],
  ['mtime-nsecs', 'mtimeNsecs', 0]
] as const
