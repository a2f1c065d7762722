namespace KvStore.Backup.Targets;

/// <summary>A setting of a backup target is invalid. The message omits the value, which may contain a secret.</summary>
/// <param name="name">The setting's name.</param>
/// <param name="expected">A phrase that describes the valid values.</param>
internal sealed class BackupSettingException(string name, string expected)
    : FormatException($"{name} must be {expected}.")
{
    public const string UrlSetting = "BACKUP_URL";

    public string Name => name;

    public string Expected => expected;

    public static BackupSettingException ForUrl(string expected) => new(UrlSetting, expected);
}
