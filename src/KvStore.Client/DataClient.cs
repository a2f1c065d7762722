using System.Buffers.Text;
using System.Net;

namespace KvStore.Client;

/// <summary>
/// Browses and edits one database through <c>/admin/data</c>. Like those of <see cref="NodeClient"/>, its methods send
/// one request, and throw <see cref="NodeException"/> unless it succeeds. This class is thread-safe.
/// </summary>
/// <param name="nodes">Sends the requests, with the cluster's credentials.</param>
/// <param name="database">From 0 to 15.</param>
public sealed class DataClient(NodeClient nodes, int database)
{
    private static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(15);

    /// <summary>Lists the keys that have a prefix and follow a key, or the first ones if that is null.</summary>
    public Task<KeyPage> ListAsync(Uri node, byte[] prefix, byte[]? after, CancellationToken cancellationToken)
    {
        var path = $"/admin/data?db={database}&prefix_base64={Encode(prefix)}";
        var request = nodes.Get(node, after is null ? path : $"{path}&after_base64={Encode(after)}");
        return nodes.SendAsync<KeyPage>(request, ReadTimeout, cancellationToken);
    }

    /// <summary>Lists the keys that a query in dialect 2 finds, from an offset. An invalid one is a 422.</summary>
    public Task<SearchPage> SearchAsync(
        Uri node, byte[] index, string query, int offset, CancellationToken cancellationToken)
    {
        var path = $"/admin/data/search?db={database}&index_base64={Encode(index)}&offset={offset}"
            + $"&query={Uri.EscapeDataString(query)}";
        return nodes.SendAsync<SearchPage>(nodes.Get(node, path), ReadTimeout, cancellationToken);
    }

    /// <summary>Summarizes the keys from a <see cref="SizePage.NextBase64"/>, and lists the largest few.</summary>
    public Task<SizePage> MeasureAsync(Uri node, byte[]? start, int limit, CancellationToken cancellationToken)
    {
        var path = $"/admin/data/sizes?db={database}&limit={limit}";
        var request = nodes.Get(node, start is null ? path : $"{path}&start_base64={Encode(start)}");
        return nodes.SendAsync<SizePage>(request, ReadTimeout, cancellationToken);
    }

    /// <summary>Reads 1 to 50 elements of a key, from a <see cref="ValuePage.Next"/> or else the start.</summary>
    public Task<ValuePage> ReadAsync(
        Uri node, byte[] key, string? cursor, int limit, CancellationToken cancellationToken)
    {
        var path = $"/admin/data/value?db={database}&key_base64={Encode(key)}&cursor={cursor ?? "0"}&limit={limit}";
        return nodes.SendAsync<ValuePage>(nodes.Get(node, path), ReadTimeout, cancellationToken);
    }

    /// <summary>Changes a key, and waits for the write quorum. A condition that fails is a 412.</summary>
    public Task EditAsync(Uri leader, DataEdit edit, CancellationToken cancellationToken)
    {
        var request = nodes.Post(leader, $"/admin/data/value?db={database}", edit);
        request.Headers.Remove("traceparent"); // Unlike a poll, an edit is worth a trace.
        return nodes.SendAsync(request, nodes.OperationTimeout, (_, _) => Task.FromResult(true), cancellationToken);
    }

    /// <summary>Waits until a key with a prefix may have changed after a version, with <c>GET /watch</c>.</summary>
    /// <remarks>It stops at the start of the first event, so it downloads neither a large value nor a flood.</remarks>
    public async Task WaitForChangeAsync(Uri node, byte[] prefix, long version, CancellationToken cancellationToken)
    {
        var request = nodes.Get(node, $"/watch?db={database}&prefix_base64={Encode(prefix)}&from={version + 1}");
        try
        {
            await nodes.SendAsync(request, Timeout.InfiniteTimeSpan, FindEventAsync, cancellationToken);
        }
        catch (NodeException e) when (e.StatusCode == HttpStatusCode.Gone)
        {
            // The database has been flushed, or the log compacted.
        }
    }

    private static string Encode(byte[] bytes) => Base64Url.EncodeToString(bytes);

    private static async Task<bool> FindEventAsync(HttpResponseMessage response, CancellationToken cancellationToken)
    {
        using var events = new StreamReader(await response.Content.ReadAsStreamAsync(cancellationToken));
        while (await events.ReadLineAsync(cancellationToken) is { } line)
        {
            if (line.StartsWith("event:", StringComparison.Ordinal))
            {
                return true;
            }
        }

        return false;
    }
}
