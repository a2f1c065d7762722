namespace KvStore.Node.Redis;

/// <summary>The options of <c>REPLCONF</c> with which <c>redis-cli</c> asks for a file.</summary>
[Flags]
internal enum SyncOptions
{
    None = 0,

    /// <summary><c>rdb-only 1</c>: the client expects no stream of writes after the file.</summary>
    RdbOnly = 1 << 0,

    /// <summary><c>rdb-filter-only functions</c></summary>
    FunctionsOnly = 1 << 1,
}
