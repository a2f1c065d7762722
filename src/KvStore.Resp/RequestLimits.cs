namespace KvStore.Resp;

/// <summary>The sizes, in bytes, up to which a <see cref="RequestReader"/> accepts the requests of a client.</summary>
/// <param name="LargeBytes">A larger request gets a buffer of its own, which the caller must allow first.</param>
/// <param name="MaxValueBytes">
/// The limit on one argument. The reader only uses it to explain why it has discarded a request.
/// </param>
/// <param name="MaxRequestBytes">A larger request is discarded.</param>
public sealed record RequestLimits(int LargeBytes, int MaxValueBytes, int MaxRequestBytes);
