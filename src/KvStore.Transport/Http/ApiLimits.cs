namespace KvStore.Transport;

/// <summary>The limits on an HTTP request.</summary>
public static class ApiLimits
{
    /// <summary>The body size limit, which fits a key and a 1 MiB value with every byte escaped as \u00XX.</summary>
    public const long MaxBodyBytes = 8 << 20;

    /// <summary>The size limit of a key that an HTTP client writes, in bytes of UTF-8.</summary>
    public const int MaxKeyBytes = 1024;

    /// <summary>The size limit of a value that an HTTP client writes.</summary>
    public const int MaxValueBytes = 1 << 20;

    /// <summary>
    /// The limit on a request target. It fits the longest key of a Redis client, 64 KiB, in base64 with every character
    /// escaped as %XX.
    /// </summary>
    public const int MaxTargetBytes = (4 * (64 << 10)) + (8 << 10);

    /// <summary>The limit on all headers of a request.</summary>
    public const int MaxHeaderBytes = MaxTargetBytes + (32 << 10);

    /// <summary>The most parameters in a query. Parsed, each takes many times its size.</summary>
    public const int MaxQueryParameters = 64;

    /// <summary>The most characters in the header <see cref="ApiHeaders.IdempotencyKey"/>.</summary>
    public const int MaxIdempotencyKeyLength = 255;
}
