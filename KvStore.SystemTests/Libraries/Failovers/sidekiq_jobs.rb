# Sidekiq: a worker, and a program that sends it numbered jobs. See JobQueueFailoverTests.
require 'sidekiq'

Redis.silence_deprecations = true
Sidekiq.configure_client { |config| config.redis = { url: ENV.fetch('KVSTORE_URL') } }
Sidekiq.configure_server { |config| config.redis = { url: ENV.fetch('KVSTORE_URL') } }
Sidekiq.logger.level = Logger::WARN

class Record
  include Sidekiq::Job

  def perform(number)
    Sidekiq.redis { |redis| redis.rpush('runs', number) }
  end
end

def wait_until(&condition)
  sleep 0.02 until Sidekiq.redis(&condition)
end

if __FILE__ == $PROGRAM_NAME
  count = Integer(ARGV.fetch(0))
  worker = spawn('sidekiq', '--require', File.expand_path(__FILE__), '--concurrency', '10', in: '/dev/null')
  begin
    count.times do |number|
      wait_until { |redis| redis.get('allowed').to_i > number } if (number % 100).zero?
      Record.perform_async(number)
    end
    wait_until { |redis| redis.llen('runs') >= count && redis.llen('queue:default').zero? }
  ensure
    Process.kill('TERM', worker)
    Process.wait(worker)
  end
end
