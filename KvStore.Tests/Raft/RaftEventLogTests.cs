using System.Reflection;
using KvStore.Node.Replication;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Raft;

public sealed class RaftEventLogTests
{
    public static TheoryData<string> EventNames => [.. typeof(RaftEvent).GetNestedTypes().Select(type => type.Name)];

    [Theory]
    [MemberData(nameof(EventNames))]
    public void Every_event_is_logged_under_its_own_name_with_all_of_its_values(string eventName)
    {
        var constructor = typeof(RaftEvent).GetNestedType(eventName)!.GetConstructors().Single();
        var values = constructor.GetParameters().Select(CreateSampleValue).ToArray();
        var logger = new RecordingLogger();

        RaftEventLog.Write(logger, (RaftEvent)constructor.Invoke(values));

        var (eventId, fields) = Assert.Single(logger.Messages);
        Assert.Equal(eventName, eventId.Name);
        Assert.InRange(eventId.Id, 1000, 1199);
        Assert.All(values, value => Assert.Contains((value as LeaderChange)?.Description ?? value, fields));
    }

    [Fact]
    public void Log_event_IDs_are_unique_across_the_product()
    {
        const BindingFlags AllMethods = BindingFlags.Public | BindingFlags.NonPublic
            | BindingFlags.Static | BindingFlags.Instance | BindingFlags.DeclaredOnly;
        var messages = (
            from assembly in LoadProductAssemblies()
            from type in assembly.GetTypes()
            from method in type.GetMethods(AllMethods)
            from attribute in method.GetCustomAttributes<LoggerMessageAttribute>()
            select (attribute.EventId, Name: $"{type.Name}.{method.Name}")).ToList();

        var duplicates = messages
            .GroupBy(message => message.EventId, message => message.Name)
            .Where(names => names.Count() > 1)
            .Select(names => $"{names.Key}: {string.Join(", ", names)}");

        Assert.Contains(messages, message => message.Name.StartsWith(nameof(RaftEventLog), StringComparison.Ordinal));
        Assert.Empty(duplicates);
    }

    private static IEnumerable<Assembly> LoadProductAssemblies() => Directory
        .EnumerateFiles(AppContext.BaseDirectory, "*.dll")
        .Select(path => Path.GetFileNameWithoutExtension(path))
        .Where(name => name.StartsWith("KvStore", StringComparison.OrdinalIgnoreCase)
            && !name.EndsWith("Tests", StringComparison.Ordinal))
        .Select(Assembly.Load);

    private static object CreateSampleValue(ParameterInfo parameter)
    {
        var number = 100 + parameter.Position;
        if (parameter.ParameterType == typeof(LeaderChange))
        {
            return new LeaderChange(LeaderChangeReason.SlowDisk, $"{number}");
        }

        if (parameter.ParameterType.IsEnum)
        {
            return Enum.ToObject(parameter.ParameterType, number);
        }

        return parameter.ParameterType == typeof(DateTimeOffset)
            ? DateTimeOffset.FromUnixTimeSeconds(number)
            : Convert.ChangeType(number, parameter.ParameterType, CultureInfo.InvariantCulture);
    }

    private sealed class RecordingLogger : ILogger
    {
        public List<(EventId EventId, List<object?> Fields)> Messages { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            var fields = (IEnumerable<KeyValuePair<string, object?>>)state!;
            Messages.Add((eventId, [.. fields.Select(field => field.Value)]));
        }
    }
}
