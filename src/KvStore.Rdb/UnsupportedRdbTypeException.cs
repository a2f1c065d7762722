namespace KvStore.Rdb;

/// <summary>
/// A well-formed value has a data type that this store does not implement. The value has been consumed, so the reader
/// can continue with the next key.
/// </summary>
internal sealed class UnsupportedRdbTypeException(string typeName) : RdbException($"Unsupported data type: {typeName}");
