# A job of Sidekiq that squares a number. As a program, this is a producer that takes one request from each line of its input.
require "sidekiq"
require "sidekiq/api"

HOUR_SECONDS = 3600

$stdout.sync = true
Redis.silence_deprecations = true
sentinels = ENV.fetch("SENTINELS").split(",").map { |address| address.split(":") }.map { |host, port| {host: host, port: port.to_i} }
Sidekiq.redis = {url: "redis://#{ENV.fetch("SET_NAME")}", sentinels: sentinels, role: :master, network_timeout: 20}

class Square
  include Sidekiq::Worker

  def perform(number)
    Sidekiq.redis { |redis| redis.hset("squares", number, number**2) }
  end
end

def answer(request)
  case request.split
  in ["add", first, stop] then (first.to_i...stop.to_i).map { |number| Square.perform_async(number) }
  in ["delay", first, stop] then (first.to_i...stop.to_i).map { |number| Square.perform_in(HOUR_SECONDS, number) }
  in ["promote"] then Sidekiq::ScheduledSet.new.to_a.each(&:add_to_queue).size
  in ["results"] then Sidekiq.redis { |redis| redis.hgetall("squares") }.transform_values(&:to_i)
  end
end

$stdin.each_line { |request| puts "=> #{answer(request).to_json}" } unless Sidekiq.server?
