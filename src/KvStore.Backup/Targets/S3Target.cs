using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Security.Cryptography;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;

namespace KvStore.Backup;

/// <summary>Keeps objects under a prefix of a bucket, in Amazon S3 or a compatible server.</summary>
/// <remarks>It uses PutObject, GetObject, ListObjectsV2 and DeleteObject, and never creates the bucket.</remarks>
internal sealed class S3Target(S3Settings settings)
    : RemoteTarget(S3Settings.Scheme + settings.Bucket, settings.Prefix, settings.Timeout)
{
    private const int MaxRetries = 2;
    private const int MaxListingRestarts = 10;

    private readonly Lock _lock = new();
    private Task<AmazonS3Client>? _client;

    protected override string Server => settings.Endpoint?.GetLeftPart(UriPartial.Authority) ?? "S3";

    protected override IEnumerable<string?> Secrets =>
        settings.Credentials?.GetCredentials() is { } credentials ? [credentials.SecretKey, credentials.Token] : [];

    public override void Dispose()
    {
        lock (_lock)
        {
            if (_client is { IsCompletedSuccessfully: true })
            {
                _client.Result.Dispose();
            }
        }
    }

    protected override async Task PutObjectAsync(string key, ArraySegment<byte> content, IdleTimeout timeout)
    {
        var client = await GetClientAsync();
        var request = new PutObjectRequest
        {
            BucketName = settings.Bucket,
            Key = key,
            InputStream = OpenRead(content),
            ContentType = "application/octet-stream",
            MD5Digest = ComputeContentMd5(content),
            UseChunkEncoding = false,
        };
        request.StreamTransferProgress += (_, _) => timeout.Restart();
        await client.PutObjectAsync(request, timeout.Token);
    }

    protected override async Task<byte[]?> GetObjectAsync(string key, IdleTimeout timeout)
    {
        var client = await GetClientAsync();
        try
        {
            using var response = await client.GetObjectAsync(settings.Bucket, key, timeout.Token);
            return await ReadBodyAsync(response.ResponseStream, response.ContentLength, timeout);
        }
        catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
        {
            return null;
        }
    }

    protected override async IAsyncEnumerable<IEnumerable<BackupObject>> ListPagesAsync(
        string prefix, IdleTimeout timeout)
    {
        var client = await GetClientAsync();
        var tokenCounts = new Dictionary<string, int>();

        // Never use StartAfter: SeaweedFS 4.18 applies it in directory order, and so silently skips keys.
        var request = new ListObjectsV2Request { BucketName = settings.Bucket, Prefix = prefix };
        while (true)
        {
            var page = await client.ListObjectsV2Async(request, timeout.Token);
            yield return (page.S3Objects ?? []).Select(item => new BackupObject(item.Key, item.Size ?? 0));
            if (page.IsTruncated != true)
            {
                yield break;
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

    protected override async Task DeleteObjectAsync(string key, IdleTimeout timeout)
    {
        var client = await GetClientAsync();
        try
        {
            await client.DeleteObjectAsync(settings.Bucket, key, timeout.Token);
        }
        catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
        {
            // Amazon S3 answers 204 for a missing object, but Google Cloud Storage answers with this error.
        }
    }

    protected override string Explain(Exception exception) => exception switch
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

    [SuppressMessage("Security", "CA5351", Justification = "Buckets with Object Lock require the Content-MD5 header.")]
    private static string ComputeContentMd5(ReadOnlySpan<byte> content) =>
        Convert.ToBase64String(MD5.HashData(content));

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
}
