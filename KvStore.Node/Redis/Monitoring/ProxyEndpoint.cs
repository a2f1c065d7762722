namespace KvStore.Node.Redis;

/// <summary>A proxy's endpoint, which its clients take for one server. The values are on the wire.</summary>
internal enum ProxyEndpoint
{
    Primary,
    Reader,
}
