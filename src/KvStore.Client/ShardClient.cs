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
    /// <summary>The client for the requests that every node serves.</summary>
    public NodeClient Nodes => nodes;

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
    /// <param name="sender">The sender's name. A shard that knows of its removal refuses.</param>
    /// <param name="clusterId">The ID of its replication group. A shard that knows its successor refuses.</param>
    /// <param name="term">The term in which its leader has served the publishers, if any.</param>
    /// <param name="endsEarlierTerms">Whether the shard is to refuse earlier terms from now on.</param>
    /// <param name="messages">Each channel and its message, both after a 32-bit big-endian length.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task PublishAsync(
        Uri leader,
        string mapId,
        string sender,
        string clusterId,
        long? term,
        bool endsEarlierTerms,
        ReadOnlyMemory<byte> messages,
        CancellationToken cancellationToken)
    {
        var query = $"map_id={Uri.EscapeDataString(mapId)}&sender={Uri.EscapeDataString(sender)}"
            + $"&cluster_id={Uri.EscapeDataString(clusterId)}"
            + (term is null ? "" : $"&term={term}&unplanned={endsEarlierTerms}");
        var request = nodes.Post(leader, $"/admin/shard/messages?{query}");
        request.Content = new ReadOnlyMemoryContent(messages);
        return SendAsync(request, cancellationToken);
    }

    /// <summary>Sends one shard's encoded request to the leader of another, and returns the encoded response.</summary>
    /// <remarks>The response can take any time, unless it pauses for the operation timeout.</remarks>
    /// <param name="leader">The other shard's leader or primary endpoint.</param>
    /// <param name="message">The encoded request.</param>
    /// <param name="onReceiving">Called when a successful response begins to arrive.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task<ArraySegment<byte>> SendAsync(
        Uri leader, byte[] message, Action onReceiving, CancellationToken cancellationToken)
    {
        var request = nodes.Post(leader, "/admin/shard/requests");
        request.Content = new ByteArrayContent(message);
        return nodes.DownloadAsync(request, nodes.OperationTimeout, onReceiving, cancellationToken);
    }

    /// <summary>Starts a move in a new trace. It then goes on by itself.</summary>
    /// <param name="source">The leader or the primary endpoint of the shard that has the slots.</param>
    /// <param name="target">The name of the shard that gets them.</param>
    /// <param name="slots">Ranges such as <c>0-5460</c>, separated by spaces.</param>
    /// <param name="cancellationToken">Cancels the request, but not the move.</param>
    public Task<MoveInfo> StartMoveAsync(Uri source, string target, string slots, CancellationToken cancellationToken)
    {
        var request = nodes.Post(
            source, $"/admin/shard/moves?target={Uri.EscapeDataString(target)}&slots={Uri.EscapeDataString(slots)}");
        NodeClient.SetTraceParent(request, ActivityTraceId.CreateRandom(), ActivityTraceFlags.Recorded);
        return nodes.SendAsync<MoveInfo>(request, nodes.OperationTimeout, cancellationToken);
    }

    /// <summary>Cancels a move at its source. After the handover, that is a 409.</summary>
    public Task CancelMoveAsync(Uri source, string id, CancellationToken cancellationToken) =>
        SendAsync(nodes.Delete(source, "/admin/shard/moves", id), cancellationToken);

    /// <summary>Has any member shard admit the one with a <see cref="ShardInfo.Address"/>, without slots.</summary>
    public Task AddShardAsync(Uri leader, string address, CancellationToken cancellationToken) =>
        SendAsync(
            nodes.Post(leader, $"/admin/shard/members?address={Uri.EscapeDataString(address)}"), cancellationToken);

    /// <summary>Has any shard of a cluster remove one. If that has slots, this is a 409.</summary>
    public Task RemoveShardAsync(Uri leader, string name, CancellationToken cancellationToken) =>
        SendAsync(nodes.Delete(leader, "/admin/shard/members", name), cancellationToken);

    /// <summary>Tells a shard that another is lost for good. If that one answers there, this is a 409.</summary>
    public Task DeclareLostAsync(Uri leader, string name, CancellationToken cancellationToken) => SendAsync(
        nodes.Post(leader, $"/admin/shard/lost-members?name={Uri.EscapeDataString(name)}"), cancellationToken);

    /// <summary>Lets a shard replace its predecessor, and serve slots empty if no shard has their keys.</summary>
    /// <param name="leader">The shard's leader or primary endpoint.</param>
    /// <param name="slots">Ranges such as <c>0-5460</c>, separated by spaces; there may be none.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    public Task AcceptLossAsync(Uri leader, string slots, CancellationToken cancellationToken) => SendAsync(
        nodes.Post(leader, $"/admin/shard/lost-slots?slots={Uri.EscapeDataString(slots)}"), cancellationToken);

    /// <summary>Lets a cluster without shards keep its keys when it is restarted as the first shard.</summary>
    public Task AllowShardingAsync(Uri leader, CancellationToken cancellationToken) =>
        SendAsync(nodes.Post(leader, "/admin/shard/convert"), cancellationToken);

    private Task<bool> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
        nodes.SendAsync<bool>(
            request, nodes.OperationTimeout, static (_, _) => Task.FromResult(true), cancellationToken);
}
