namespace KvStore.Storage;

/// <summary>A file that <see cref="FileVerifier"/> can check: an SST file, a blob file or the manifest.</summary>
/// <param name="Number">RocksDB's file number. Later files have higher numbers.</param>
/// <param name="Bytes">The file's size when it was listed. Only the manifest grows afterwards.</param>
/// <param name="Checksum">
/// The CRC-32C of the file, as recorded when it was written. Null for the manifest, whose records have their own.
/// </param>
public sealed record LiveFile(string Path, long Number, long Bytes, uint? Checksum);
