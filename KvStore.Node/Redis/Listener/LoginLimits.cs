using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Counts what a client sends before its login. Without a limit, it could keep a thread busy and pile up replies that
/// it never reads.
/// </summary>
internal sealed class LoginLimits(RedisConnection connection)
{
    private const int MaxBytes = Admission.MaxRedisBytesBeforeLogin;
    private const int MaxRequests = 256;

    private (int Requests, long Bytes) _sent;

    public void OnRequest(long bytes) => _sent.Bytes += bytes;

    public void OnFinished()
    {
        if (!connection.IsUnauthenticated)
        {
            _sent = default;
            return;
        }

        // A client may keep asking a node that is not ready for its login.
        _sent.Requests += connection.HasSession && !connection.Server.Node.CatchUp.IsCatchingUp ? 1 : 0;
    }

    /// <summary>Returns whether the current request is one too many, or too long.</summary>
    public bool IsExceeded() =>
        _sent is { Requests: >= MaxRequests } or { Bytes: > MaxBytes } && connection.IsUnauthenticated;

    /// <summary>Returns whether input that has not become a request, such as empty lines, is too long.</summary>
    public bool IsExceededBy(long unparsedBytes) =>
        connection.IsUnauthenticated && _sent.Bytes + unparsedBytes > MaxBytes;

    /// <summary>Returns the error before the connection is closed. The client must have a session.</summary>
    public string DescribeExcess() => connection.Session.DescribeMissingLogin(
        "NOAUTH Too many requests without a login. Connect again, and send AUTH first.");
}
