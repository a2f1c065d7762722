namespace KvStore.Backup;

/// <summary>Creates the target that a <c>BACKUP_URL</c> names.</summary>
public static class BackupTarget
{
    /// <summary>The valid forms of a URL, as a phrase for error messages.</summary>
    public const string UrlForms = "a directory, file:///directory, s3://bucket/prefix or azblob://container/prefix";

    /// <summary>Validates the URL and the settings, and creates the target. Does no I/O.</summary>
    /// <param name="url">One of the <see cref="UrlForms"/>.</param>
    /// <param name="getSetting">Returns a setting such as <c>AWS_REGION</c> in its normal spelling, or null.</param>
    /// <exception cref="BackupSettingException">The URL or a setting is invalid.</exception>
    public static IBackupTarget Create(string url, Func<string, string?> getSetting)
    {
        if (url.StartsWith(S3Settings.Scheme, StringComparison.OrdinalIgnoreCase))
        {
            return new S3Target(S3Settings.Parse(url, getSetting));
        }

        if (url.StartsWith(AzureBlobSettings.Scheme, StringComparison.OrdinalIgnoreCase))
        {
            return new AzureBlobTarget(AzureBlobSettings.Parse(url, getSetting));
        }

        if (url.StartsWith("file:", StringComparison.OrdinalIgnoreCase))
        {
            // In file://backups/daily, "backups" would be a host.
            var isValid = Uri.TryCreate(url, UriKind.Absolute, out var file)
                && file is { Query: "", Fragment: "" }
                && (!file.IsUnc || OperatingSystem.IsWindows());
            return isValid
                ? new DirectoryTarget(file!.LocalPath)
                : throw BackupSettingException.ForUrl("a file URL with three slashes, such as file:///var/backups");
        }

        // A mistyped URL must not become a local directory, where the backups would be lost with the machine.
        var colon = url.IndexOf(':', StringComparison.Ordinal);
        var hasScheme = colon > 1 && url.AsSpan(0, colon).IndexOfAny('/', '\\') < 0;
        var isMistypedUrl = hasScheme
            || url.StartsWith("s3//", StringComparison.OrdinalIgnoreCase)
            || url.StartsWith("azblob//", StringComparison.OrdinalIgnoreCase);
        return isMistypedUrl || string.IsNullOrWhiteSpace(url) || url.Contains('\0', StringComparison.Ordinal)
            ? throw BackupSettingException.ForUrl(
                $"{UrlForms}. An S3 server's address belongs in AWS_ENDPOINT_URL, and that of an Azure storage account "
                + $"in {AzureStorageAccount.Setting}")
            : new DirectoryTarget(url);
    }
}
