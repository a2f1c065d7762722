namespace KvStore.Node.Http;

/// <summary>The limits on an HTTP request, besides those on keys and values.</summary>
internal static class ApiLimits
{
    /// <summary>The body size limit, which fits a key and a 1 MiB value with every byte escaped as \u00XX.</summary>
    public const long MaxBodyBytes = 8 << 20;

    public const int MaxIdempotencyKeyLength = 255;
}
