using System.Runtime.InteropServices;

namespace KvStore.Backup;

/// <summary>
/// What the targets in an object storage service share: the keys of objects, a timeout, and errors without secrets.
/// </summary>
/// <remarks>A subclass makes the requests. Its SDK repeats those that were throttled or failed transiently.</remarks>
/// <param name="bucketUrl">The URL of the bucket or container.</param>
/// <param name="keyPrefix">What precedes each object's name in its key: empty, or ending with a slash.</param>
/// <param name="idleTimeout">How long a request may go without progress.</param>
internal abstract class RemoteTarget(string bucketUrl, string keyPrefix, TimeSpan idleTimeout) : IBackupTarget
{
    public string Location { get; } = $"{bucketUrl}/{keyPrefix}".TrimEnd('/');

    /// <summary>The service or its address, for messages.</summary>
    protected abstract string Server { get; }

    /// <summary>The texts that no message may contain.</summary>
    protected abstract IEnumerable<string?> Secrets { get; }

    public Task PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
    {
        var key = GetKey(name);
        var bytes = MemoryMarshal.TryGetArray(content, out var segment) ? segment : content.ToArray();
        return RunAsync($"write {name}", timeout => PutObjectAsync(key, bytes, timeout), cancellationToken);
    }

    public async Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken)
    {
        var key = GetKey(name);
        byte[]? content = null;
        await RunAsync(
            $"read {name}", async timeout => content = await GetObjectAsync(key, timeout), cancellationToken);
        return content;
    }

    public async Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken)
    {
        ObjectName.ThrowIfInvalidPrefix(prefix);
        var objects = new List<BackupObject>();
        await RunAsync("list the backups", AddPagesAsync, cancellationToken);

        // rclone, SeaweedFS and Azure's hierarchical namespaces do not list in byte order.
        return ObjectName.Normalize(objects, prefix);

        async Task AddPagesAsync(IdleTimeout timeout)
        {
            await foreach (var page in ListPagesAsync(keyPrefix + prefix, timeout))
            {
                timeout.Restart();
                objects.AddRange(page
                    .Where(item => item.Name.StartsWith(keyPrefix, StringComparison.Ordinal))
                    .Select(item => item with { Name = item.Name[keyPrefix.Length..] }));
            }
        }
    }

    public Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        var key = GetKey(name);
        return RunAsync($"delete {name}", timeout => DeleteObjectAsync(key, timeout), cancellationToken);
    }

    public abstract void Dispose();

    /// <summary>Reads the body of a response for as long as it makes progress.</summary>
    protected static async Task<byte[]> ReadBodyAsync(Stream stream, long expectedBytes, IdleTimeout timeout)
    {
        const int BufferBytes = 64 * 1024;
        const int MaxPreallocatedBytes = 128 * 1024 * 1024;
        using var body = new MemoryStream((int)Math.Clamp(expectedBytes, 0, MaxPreallocatedBytes));
        var buffer = new byte[BufferBytes];
        while (await stream.ReadAsync(buffer, timeout.Token) is > 0 and var count)
        {
            body.Write(buffer, 0, count);
            timeout.Restart();
        }

        return body.Length == body.Capacity ? body.GetBuffer() : body.ToArray();
    }

    protected static MemoryStream OpenRead(ArraySegment<byte> content) =>
        new(content.Array!, content.Offset, content.Count, writable: false);

    /// <summary>Writes without a condition, which a retry would fail if only the first response was lost.</summary>
    protected abstract Task PutObjectAsync(string key, ArraySegment<byte> content, IdleTimeout timeout);

    /// <summary>Returns null if the object is missing, but throws if the bucket is.</summary>
    protected abstract Task<byte[]?> GetObjectAsync(string key, IdleTimeout timeout);

    /// <summary>Lists the objects under their keys. Pages can be empty or overlap, and have any order.</summary>
    protected abstract IAsyncEnumerable<IEnumerable<BackupObject>> ListPagesAsync(string prefix, IdleTimeout timeout);

    /// <summary>Succeeds if the object is missing, but throws if the bucket is.</summary>
    protected abstract Task DeleteObjectAsync(string key, IdleTimeout timeout);

    /// <summary>Says what has failed and what to check, in words that follow a colon.</summary>
    protected abstract string Explain(Exception exception);

    private string GetKey(string name) => keyPrefix + ObjectName.Validate(name);

    private async Task RunAsync(string action, Func<IdleTimeout, Task> operation, CancellationToken cancellationToken)
    {
        using var timeout = new IdleTimeout(idleTimeout, cancellationToken);
        try
        {
            // An SDK can hash the content and look for credentials synchronously, and ignore cancellation meanwhile.
            await Task.Run(() => operation(timeout), timeout.Token).WaitAsync(timeout.Token);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The SDKs let through the exceptions of HTTP, XML, files and their credential providers. None is kept as
            // the inner exception, because it could quote a request's credentials into a log.
            cancellationToken.ThrowIfCancellationRequested();
            var reason = timeout.Token.IsCancellationRequested
                ? $"{Server} did not respond for {idleTimeout.TotalSeconds:0.#} s."
                : Explain(e);
            throw new BackupTargetException($"Cannot {action} in {Location}: {Redact(reason)}");
        }
    }

    // A server or a proxy can quote the request in its error message.
    private string Redact(string message) => Secrets
        .Where(secret => !string.IsNullOrEmpty(secret))
        .Aggregate(message, (text, secret) => text.Replace(secret!, "***", StringComparison.Ordinal));
}
