/**
 * Modes of the files and directories that a node creates, before the umask. They hold records and password
 * hashes, so other users get no access. The group may read, for backups and for Kubernetes' `fsGroup`.
 */

export const DIRECTORY_MODE = 0o750;
export const FILE_MODE = 0o640;
