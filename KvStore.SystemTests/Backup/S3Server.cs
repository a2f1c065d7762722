using Amazon.Runtime;
using Amazon.S3;

namespace KvStore.SystemTests.Backup;

/// <summary>A real S3-compatible server.</summary>
public abstract class S3Server : StorageServer
{
    public const string AccessKeyId = "kvstore";
    public const string SecretAccessKey = "a-secret-that-no-message-may-contain";

    public override Dictionary<string, string> Variables => new()
    {
        ["AWS_ENDPOINT_URL"] = Endpoint,
        ["AWS_ACCESS_KEY_ID"] = AccessKeyId,
        ["AWS_SECRET_ACCESS_KEY"] = SecretAccessKey,
    };

    public override string Secret => SecretAccessKey;

    protected override string Scheme => "s3";

    protected override async Task CreateBucketAsync()
    {
        var config = new AmazonS3Config { ServiceURL = Endpoint, ForcePathStyle = true, MaxErrorRetry = 0 };
        using var client = new AmazonS3Client(new BasicAWSCredentials(AccessKeyId, SecretAccessKey), config);
        if ((await client.ListBucketsAsync()).Buckets is null or [])
        {
            await client.PutBucketAsync(Bucket);
        }
    }
}

/// <summary><c>rclone serve s3</c> on a local directory.</summary>
public sealed class RcloneServer : S3Server
{
    protected override ProcessStartInfo CreateStartInfo() => new(
        Prerequisites.FindProgram("rclone"),
        [
            "serve", "s3", Folder.Path, "--addr", $"127.0.0.1:{Port}", "--config", "/dev/null",
            "--auth-key", $"{AccessKeyId},{SecretAccessKey}",
        ]);
}

/// <summary>SeaweedFS's master, volume server, filer and S3 gateway in one process.</summary>
public sealed class SeaweedServer : S3Server
{
    private static readonly string[] PortOptions =
    [
        "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc",
        "s3.port.grpc",
    ];

    private readonly string[] _ports = [.. PortOptions.Select(option => $"-{option}={FreePort.Next()}")];

    protected override ProcessStartInfo CreateStartInfo() => new(
        Prerequisites.FindProgram("weed"),
        [
            "server", "-s3", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64",
            "-volume.max=100", "-volume.minFreeSpace=0", $"-s3.port={Port}", "-s3.port.iceberg=0", .. _ports,
        ])
    {
        Environment = { ["AWS_ACCESS_KEY_ID"] = AccessKeyId, ["AWS_SECRET_ACCESS_KEY"] = SecretAccessKey },
    };
}
