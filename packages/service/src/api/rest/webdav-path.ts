/** Recognizes the requests for WebDAV, which have their own methods, paths and authentication. */

/**
 * A browser sends remembered credentials only below the folder that has asked for them, and to paths that ask with the
 * same realm. So the realm keeps a browser from using them for the other routes.
 */
export const WEBDAV_REALM = 'Quorate WebDAV'

export const isWebdav = (url = ''): boolean => /^\/dav(?:[/?]|$)/.test(url)
