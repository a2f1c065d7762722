using System.Buffers.Text;
using System.Net;

namespace KvStore.Client;

/// <summary>
/// The requests that only a shard serves. Like those of <see cref="NodeClient"/>, its methods send one request, and
/// throw <see cref="NodeException"/> unless it succeeds. This class is thread-safe.
/// </summary>
/// <param name="nodes">Sends the requests, with the cluster's credentials.</param>
public sealed class ShardClient(NodeClient nodes)
{
    /// <summary>Gets the state of a shard from its leader or its primary endpoint.</summary>
    public Task<ShardInfo> GetShardAsync(Uri leader, CancellationToken cancellationToken) =>
        nodes.SendAsync<ShardInfo>(nodes.Get(leader, "/admin/shard"), nodes.StatusTimeout, cancellationToken);

    /// <summary>Gets all shards from any node or primary endpoint; null if there are no shards.</summary>
    /// <param name="node">Where to ask. The request needs no credentials.</param>
    /// <param name="key">A key to locate; null for none.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public async Task<ShardsInfo?> GetShardsAsync(Uri node, byte[]? key, CancellationToken cancellationToken)
    {
        try
        {
            var request = nodes.Get(
                node, key is null ? "/shards" : $"/shards?key_base64={Base64Url.EncodeToString(key)}");
            request.Headers.Authorization = null;
            return await nodes.SendAsync<ShardsInfo>(request, nodes.StatusTimeout, cancellationToken);
        }
        catch (NodeException e) when (e.StatusCode == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>Passes pub/sub messages on to the subscribers of a shard.</summary>
    /// <param name="leader">The shard's leader or primary endpoint.</param>
    /// <param name="mapId">The sender's <see cref="ShardInfo.MapId"/>. A shard with another one refuses.</param>
    /// <param name="messages">Each channel and its message, both after a 32-bit big-endian length.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task PublishAsync(
        Uri leader, string mapId, ReadOnlyMemory<byte> messages, CancellationToken cancellationToken)
    {
        var request = nodes.Post(leader, $"/admin/shard/messages?map_id={Uri.EscapeDataString(mapId)}");
        request.Content = new ReadOnlyMemoryContent(messages);
        return nodes.SendAsync<bool>(
            request, nodes.OperationTimeout, static (_, _) => Task.FromResult(true), cancellationToken);
    }
}
