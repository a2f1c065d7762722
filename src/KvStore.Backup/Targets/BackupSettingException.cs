namespace KvStore.Backup;

/// <summary>A setting of a backup target is invalid. The message omits the value, which may contain a secret.</summary>
/// <param name="name">The setting's name.</param>
/// <param name="expected">A phrase that describes the valid values.</param>
public sealed class BackupSettingException(string name, string expected)
    : FormatException($"{name} must be {expected}.")
{
    /// <summary>The name of the setting that selects the target.</summary>
    public const string UrlSetting = "BACKUP_URL";

    /// <summary>The name of the invalid setting.</summary>
    public string Name => name;

    /// <summary>A phrase that describes the valid values.</summary>
    public string Expected => expected;

    internal static BackupSettingException ForUrl(string expected) => new(UrlSetting, expected);
}
