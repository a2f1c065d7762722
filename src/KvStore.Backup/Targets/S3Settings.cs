using System.Text.RegularExpressions;
using Amazon.Runtime;

namespace KvStore.Backup;

/// <summary>Where an <see cref="S3Target"/> stores its objects, and how it connects.</summary>
/// <param name="Prefix">What precedes each object's name in its key: empty, or ending with a slash.</param>
internal sealed partial record S3Settings(string Bucket, string Prefix)
{
    public const string Scheme = "s3://";

    /// <summary>The address of an S3-compatible server; null for Amazon S3.</summary>
    public Uri? Endpoint { get; init; }

    /// <summary>The region; null to let the SDK find it in the profile or the instance's metadata.</summary>
    public string? Region { get; init; }

    /// <summary>The access key; null for the SDK's chain: web identity, profile, container, instance role.</summary>
    public AWSCredentials? Credentials { get; init; }

    /// <summary>
    /// Whether the bucket goes into the path instead of the host name; null for true with a custom endpoint only.
    /// </summary>
    public bool? UsesPathStyle { get; init; }

    /// <summary>How long a request may go without progress.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Reads an <c>s3://</c> URL and the standard <c>AWS_*</c> variables.</summary>
    /// <exception cref="BackupSettingException">The URL or a variable is invalid.</exception>
    public static S3Settings Parse(string url, Func<string, string?> getSetting)
    {
        if (RemoteUrl.Split(url, Scheme) is not var (bucket, prefix) || !BucketPattern().IsMatch(bucket))
        {
            throw BackupSettingException.ForUrl(
                "s3://bucket or s3://bucket/prefix, with letters, digits and . _ - = in the names. The server belongs "
                + "in AWS_ENDPOINT_URL, and the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
        }

        return new S3Settings(bucket, prefix)
        {
            Endpoint = ReadEndpoint("AWS_ENDPOINT_URL_S3", getSetting) ?? ReadEndpoint("AWS_ENDPOINT_URL", getSetting),
            Region = ReadRegion("AWS_REGION", getSetting) ?? ReadRegion("AWS_DEFAULT_REGION", getSetting),
            Credentials = ReadCredentials(getSetting),
            UsesPathStyle = getSetting("BACKUP_S3_PATH_STYLE") is { } isOn ? isOn == "true" : null,
        };
    }

    private static Uri? ReadEndpoint(string name, Func<string, string?> getSetting) => getSetting(name) switch
    {
        null => null,
        var text when Uri.TryCreate(text, UriKind.Absolute, out var url)
            && url is { Scheme: "http" or "https", UserInfo: "", Query: "" } => url,
        _ => throw new BackupSettingException(name, "a URL such as https://s3.example.com:9000, without credentials"),
    };

    private static string? ReadRegion(string name, Func<string, string?> getSetting) => getSetting(name) switch
    {
        null => null,
        var region when region.All(character => char.IsAsciiLetterOrDigit(character) || character == '-') => region,
        _ => throw new BackupSettingException(name, "a region such as eu-central-1"),
    };

    private static AWSCredentials? ReadCredentials(Func<string, string?> getSetting) =>
        (getSetting("AWS_ACCESS_KEY_ID"), getSetting("AWS_SECRET_ACCESS_KEY"), getSetting("AWS_SESSION_TOKEN")) switch
        {
            (null, null, _) => null,
            (null, _, _) => throw new BackupSettingException("AWS_ACCESS_KEY_ID", "set with AWS_SECRET_ACCESS_KEY"),
            (_, null, _) => throw new BackupSettingException("AWS_SECRET_ACCESS_KEY", "set with AWS_ACCESS_KEY_ID"),
            (var id, var secret, null) => new BasicAWSCredentials(id, secret),
            var (id, secret, token) => new SessionAWSCredentials(id, secret, token),
        };

    [GeneratedRegex(@"^[A-Za-z0-9][A-Za-z0-9._-]*\z")]
    private static partial Regex BucketPattern();
}
