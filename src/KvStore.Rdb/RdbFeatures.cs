namespace KvStore.Rdb;

/// <summary>What a value can contain that not every <see cref="RdbFormat"/> can hold.</summary>
[Flags]
internal enum RdbFeatures
{
    None = 0,

    /// <summary>A hash field has a TTL.</summary>
    FieldExpiry = 1 << 0,

    /// <summary>A stream has IDs or settings of <c>XADD IDMP</c>.</summary>
    Idempotency = 1 << 1,

    /// <summary><c>XNACK</c> has left a pending entry without a consumer.</summary>
    ReleasedEntries = 1 << 2,

    /// <summary>A stream has a string that <see cref="ListPackWriter.HasAmbiguousBacklen"/>.</summary>
    AmbiguousBacklen = 1 << 3,

    All = FieldExpiry | Idempotency | ReleasedEntries | AmbiguousBacklen,
}
