namespace KvStore.Storage;

/// <summary>
/// All that the log, the cache and the state machine know of a row's type. <c>ValueKind</c> has the rest.
/// </summary>
public static class DataTypeExtensions
{
    extension(DataType type)
    {
        /// <summary>Whether this release can read the type.</summary>
        public bool IsKnown => Enum.IsDefined(type);

        /// <summary>Whether the row holds its value itself. Any other has <see cref="CollectionMetadata"/>.</summary>
        public bool IsInline => type == DataType.String;

        /// <summary>Whether the row stands for a string whose bytes are in <see cref="ChunkRow"/>s.</summary>
        public bool IsChunked => type == DataType.ChunkedString;

        /// <summary>Whether clients see a string.</summary>
        public bool IsString => type is DataType.String or DataType.ChunkedString;

        /// <summary>Whether elements can have TTLs of their own.</summary>
        public bool HasFieldExpiry => type == DataType.Hash;

        /// <summary>The first data format that has the type; 0 if all have it.</summary>
        public int FirstFormat => type == DataType.Json ? FormatVersions.Json : 0;
    }
}
