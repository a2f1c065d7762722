namespace KvStore.Storage;

/// <summary>Receives a row of the storage engine, whose bytes are valid only during the call.</summary>
/// <returns>False to stop.</returns>
internal delegate bool RowVisitor(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);
