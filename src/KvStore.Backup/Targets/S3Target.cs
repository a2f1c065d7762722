using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;

namespace KvStore.Backup;

/// <summary>Keeps objects under a prefix of a bucket, in Amazon S3 or a compatible server.</summary>
/// <remarks>It uses PutObject, GetObject, ListObjectsV2 and DeleteObject, and never creates the bucket.</remarks>
internal sealed class S3Target(S3Settings settings) : IBackupTarget
{
    private const int MaxRetries = 2;
    private const int MaxListingRestarts = 10;

    private readonly Lock _lock = new();
    private Task<AmazonS3Client>? _client;

    public string Location { get; } = $"{S3Settings.Scheme}{settings.Bucket}/{settings.Prefix}".TrimEnd('/');

    public Task PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
    {
        var key = GetKey(name);
        var bytes = MemoryMarshal.TryGetArray(content, out var segment) ? segment : content.ToArray();
        return RunAsync($"write {name}", Put, cancellationToken);

        Task<PutObjectResponse> Put(AmazonS3Client client, IdleTimeout timeout)
        {
            var request = new PutObjectRequest
            {
                BucketName = settings.Bucket,
                Key = key,
                InputStream = new MemoryStream(bytes.Array!, bytes.Offset, bytes.Count, writable: false),
                ContentType = "application/octet-stream",
                MD5Digest = ComputeContentMd5(content.Span),
                UseChunkEncoding = false,
            };
            request.StreamTransferProgress += (_, _) => timeout.Restart();
            return client.PutObjectAsync(request, timeout.Token);
        }
    }

    public Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken)
    {
        var key = GetKey(name);
        return RunAsync($"read {name}", Get, cancellationToken);

        async Task<byte[]?> Get(AmazonS3Client client, IdleTimeout timeout)
        {
            try
            {
                using var response = await client.GetObjectAsync(settings.Bucket, key, timeout.Token);
                return await ReadBodyAsync(response, timeout);
            }
            catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
            {
                return null;
            }
        }
    }

    public Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken)
    {
        ObjectName.ThrowIfInvalidPrefix(prefix);
        return RunAsync("list the backups", List, cancellationToken);

        async Task<IReadOnlyList<BackupObject>> List(AmazonS3Client client, IdleTimeout timeout)
        {
            var objects = new List<BackupObject>();
            var tokenCounts = new Dictionary<string, int>();

            // Never use StartAfter: SeaweedFS 4.18 applies it in directory order, and so silently skips keys.
            var request = new ListObjectsV2Request { BucketName = settings.Bucket, Prefix = settings.Prefix + prefix };
            while (true)
            {
                var page = await client.ListObjectsV2Async(request, timeout.Token);
                timeout.Restart();
                objects.AddRange((page.S3Objects ?? [])
                    .Where(item => item.Key.StartsWith(settings.Prefix, StringComparison.Ordinal))
                    .Select(item => new BackupObject(item.Key[settings.Prefix.Length..], item.Size ?? 0)));
                if (page.IsTruncated != true)
                {
                    // Neither rclone nor SeaweedFS lists in byte order.
                    return ObjectName.Normalize(objects, prefix);
                }

                // rclone starts over if the last object of a page has been deleted, so a token can come up again.
                var token = page.NextContinuationToken ?? "";
                tokenCounts[token] = tokenCounts.GetValueOrDefault(token) + 1;
                if (token.Length == 0 || tokenCounts[token] > MaxListingRestarts)
                {
                    // A partial listing would look like a gap in the archive.
                    throw new InvalidDataException("The server truncated the listing without a new token.");
                }

                request.ContinuationToken = token;
            }
        }
    }

    public Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        var key = GetKey(name);
        return RunAsync(
            $"delete {name}",
            (client, timeout) => client.DeleteObjectAsync(settings.Bucket, key, timeout.Token),
            cancellationToken);
    }

    public void Dispose()
    {
        lock (_lock)
        {
            if (_client is { IsCompletedSuccessfully: true })
            {
                _client.Result.Dispose();
            }
        }
    }

    private string GetKey(string name) => settings.Prefix + ObjectName.Validate(name);

    [SuppressMessage("Security", "CA5351", Justification = "Buckets with Object Lock require the Content-MD5 header.")]
    private static string ComputeContentMd5(ReadOnlySpan<byte> content) =>
        Convert.ToBase64String(MD5.HashData(content));

    private static async Task<byte[]> ReadBodyAsync(GetObjectResponse response, IdleTimeout timeout)
    {
        const int BufferBytes = 64 * 1024;
        const int MaxPreallocatedBytes = 128 * 1024 * 1024;
        using var body = new MemoryStream((int)Math.Clamp(response.ContentLength, 0, MaxPreallocatedBytes));
        var buffer = new byte[BufferBytes];
        while (await response.ResponseStream.ReadAsync(buffer, timeout.Token) is > 0 and var count)
        {
            body.Write(buffer, 0, count);
            timeout.Restart();
        }

        return body.Length == body.Capacity ? body.GetBuffer() : body.ToArray();
    }

    private async Task<T> RunAsync<T>(
        string action, Func<AmazonS3Client, IdleTimeout, Task<T>> operation, CancellationToken cancellationToken)
    {
        using var timeout = new IdleTimeout(settings.Timeout, cancellationToken);
        try
        {
            var client = await GetClientAsync().WaitAsync(timeout.Token);

            // The SDK hashes the content and looks for credentials synchronously, and the search ignores cancellation.
            return await Task.Run(() => operation(client, timeout), timeout.Token).WaitAsync(timeout.Token);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The SDK lets through the exceptions of HTTP, XML, files and its credential providers. None is kept as
            // the inner exception, because it could quote a request's credentials into a log.
            cancellationToken.ThrowIfCancellationRequested();
            var reason = timeout.Token.IsCancellationRequested
                ? $"{Server} did not respond for {settings.Timeout.TotalSeconds:0.#} s."
                : Explain(e);
            throw new BackupTargetException($"Cannot {action} in {Location}: {Redact(reason)}");
        }
    }

    // Without a region, the SDK asks the instance metadata service, which takes seconds to fail outside AWS.
    private Task<AmazonS3Client> GetClientAsync()
    {
        lock (_lock)
        {
            return _client = _client is { IsFaulted: false } ? _client : Task.Run(CreateClient);
        }
    }

    private AmazonS3Client CreateClient()
    {
        // A profile can name an endpoint too. Left to itself, the SDK would take an empty AWS_ENDPOINT_URL for one.
        var endpoint = settings.Endpoint?.AbsoluteUri ?? new AmazonS3Config().ServiceURL;
        var hasEndpoint = !string.IsNullOrWhiteSpace(endpoint);
        var config = new AmazonS3Config
        {
            // By default, the SDK frames an upload in chunks to append a checksum. rclone stores that framing as data.
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
            RetryMode = RequestRetryMode.Standard,
            MaxErrorRetry = MaxRetries,
            ForcePathStyle = settings.UsesPathStyle ?? hasEndpoint,
            IgnoreConfiguredEndpointUrls = true,
        };
        if (hasEndpoint)
        {
            config.ServiceURL = endpoint;
            config.AuthenticationRegion = settings.Region ?? RegionEndpoint.USEast1.SystemName;
        }
        else
        {
            config.RegionEndpoint = settings.Region is { } region
                ? RegionEndpoint.GetBySystemName(region)
                : config.RegionEndpoint ?? RegionEndpoint.USEast1;
        }

        return settings.Credentials is { } credentials
            ? new AmazonS3Client(credentials, config)
            : new AmazonS3Client(config);
    }

    private string Server => settings.Endpoint?.GetLeftPart(UriPartial.Authority) ?? "S3";

    private string Explain(Exception exception) => exception switch
    {
        AmazonS3Exception { ErrorCode: "NoSuchBucket" } =>
            $"{Server} has no bucket '{settings.Bucket}'. Create the bucket, or correct the URL.",
        AmazonS3Exception { ErrorCode: "RequestTimeTooSkewed" } =>
            $"this machine's clock differs too much from that of {Server}. Set the clock.",
        AmazonS3Exception { ErrorCode: "PermanentRedirect" or "AuthorizationHeaderMalformed" } e =>
            $"{Server} expects another region ({e.ErrorCode}). Set AWS_REGION to the bucket's region.",
        AmazonS3Exception { StatusCode: HttpStatusCode.Forbidden or HttpStatusCode.Unauthorized } e =>
            $"{Server} denied access ({e.ErrorCode}). Check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or the role, "
            + "and that they may list, get, put and delete objects there.",
        AmazonS3Exception e => $"{Server} answered {(int)e.StatusCode} {e.ErrorCode}. {e.Message}",
        HttpRequestException e =>
            $"the connection to {Server} failed. Check AWS_ENDPOINT_URL and the network. "
            + e.GetBaseException().Message,
        AmazonClientException e when settings.Credentials is null
            && e.Message.Contains("credentials", StringComparison.OrdinalIgnoreCase) =>
            "no AWS credentials were found. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or provide a role or a "
            + $"profile. {e.Message.ReplaceLineEndings(" ")}",
        _ => exception.Message,
    };

    // A server or a proxy can quote the request in its error message.
    private string Redact(string message)
    {
        var credentials = settings.Credentials?.GetCredentials();
        string?[] secrets = [credentials?.SecretKey, credentials?.Token];
        return secrets
            .Where(secret => !string.IsNullOrEmpty(secret))
            .Aggregate(message, (text, secret) => text.Replace(secret!, "***", StringComparison.Ordinal));
    }

    /// <summary>Cancels a request that has stalled, but not one that transfers a large object slowly.</summary>
    private sealed class IdleTimeout : IDisposable
    {
        private readonly CancellationTokenSource _source;
        private readonly TimeSpan _timeout;

        public IdleTimeout(TimeSpan timeout, CancellationToken cancellationToken)
        {
            _source = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            _timeout = timeout;
            Token = _source.Token;
            Restart();
        }

        public CancellationToken Token { get; }

        public void Restart()
        {
            try
            {
                _source.CancelAfter(_timeout);
            }
            catch (ObjectDisposedException)
            {
                // The SDK reports progress on other threads, even after the request has completed.
            }
        }

        public void Dispose() => _source.Dispose();
    }
}
