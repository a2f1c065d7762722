using KvStore.Node.Peers;

namespace KvStore.Tests.Transport;

/// <summary>Tests which of the addresses in a peer's handshake a node passes on to its clients.</summary>
public sealed class AdvertisedUrlTests
{
    [Theory]
    [InlineData("http://a:1/prefix", "redis://a:2", true)]
    [InlineData("https://[::1]:1", "redis://[::1]:2", true)]
    [InlineData("a", "/a", false)]
    [InlineData("ftp://a:1", "redis://a", false)]
    [InlineData("http://a:1/\u0001", "redis://:2", false)]
    public void A_malformed_url_is_ignored(string publicUrl, string redisUrl, bool isValid)
    {
        var peer = new RemoteNode("peer", "self", TimeProvider.System);
        var sent = new Handshake { From = "peer", To = "self", Nodes = "", PublicUrl = publicUrl, RedisUrl = redisUrl };

        peer.ApplyHandshake(Handshake.Read(sent.ToHeaders().ToDictionary().GetValueOrDefault));

        Assert.Equal(isValid ? publicUrl : "", peer.Url);
        Assert.Equal(isValid ? redisUrl : null, peer.RedisUrl?.OriginalString);
    }
}
