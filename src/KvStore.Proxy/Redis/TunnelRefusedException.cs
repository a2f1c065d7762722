namespace KvStore.Proxy;

/// <summary>A node has answered the request for a tunnel with an error, which the waiting clients receive.</summary>
/// <param name="error">The RESP error, without its first byte and its line break.</param>
internal sealed class TunnelRefusedException(string error) : IOException($"The node refused a tunnel. {error}")
{
    public string Error => error;
}
